const UNITS = ['KiB', 'MiB', 'GiB', 'TiB'];

/** Formats a size for an operator, such as `512 bytes` or `1.5 GiB`. */
export function formatBytes(bytes: number): string {
  const power = Math.min(UNITS.length, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  if (power === 0) return `${Math.round(bytes)} bytes`;
  return `${(bytes / 1024 ** power).toFixed(1)} ${UNITS[power - 1]}`;
}
