/** The crash that makes a job a suspect. The dashboard loads this file, so it has no imports. */
export const SUSPECT_CRASHES = 2;
