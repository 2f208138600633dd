import { filesize } from 'filesize';

/** Formats a size for an operator, such as `512 bytes` or `1.5 GiB`. */
export function formatBytes(bytes: number): string {
  const round = bytes < 1024 ? 0 : 1;
  return filesize(bytes, { standard: 'iec', round, pad: true, symbols: { B: 'bytes' } });
}
