const UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB']

/** Formats a size, such as `1.5 MiB`. */
export function formatBytes(sizeBytes: number): string {
  const power = UNITS.findLastIndex((_, i) => sizeBytes >= 1_024 ** i)
  return power < 1 ? `${sizeBytes} B` : `${(sizeBytes / 1_024 ** power).toFixed(1)} ${UNITS[power]}`
}
