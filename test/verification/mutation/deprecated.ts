/** Returns the earlier names of the `group` and `detectors` fields in the JSON report. */
export function deprecatedFields(fields: { group?: string; detectors: unknown }): object {
  return { chapter: fields.group, hunters: fields.detectors };
}
