import { accessSync, constants, statSync } from 'node:fs';
import { delimiter, join } from 'node:path';

/** Returns why a program cannot be run, so that a worker can fail before its first job arrives. */
export function findProgramProblem(program: string): NodeJS.ErrnoException | null {
  const directories = (process.env['PATH'] ?? '/usr/bin:/bin').split(delimiter);
  const paths = program.includes('/') ? [program] : directories.map((it) => join(it, program));
  let code = 'ENOENT';
  for (const path of paths) {
    try {
      const isFile = statSync(path).isFile();
      code = 'EACCES';
      accessSync(path, constants.X_OK);
      if (isFile) return null;
    } catch {
      // A later directory may have the program.
    }
  }
  return Object.assign(new Error('it is not an executable file'), { code });
}
