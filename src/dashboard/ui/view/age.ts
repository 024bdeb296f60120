import type { Messages } from './messages/en.ts'

/**
 * Formats a duration as `12 s`, `2 min 14 s` or `1 h 3 min`. It uses whole units, so that the text does not flicker.
 */
export function age(ms: number, { hours, minutes, seconds }: Messages['units']): string {
  const all = Math.max(0, Math.floor(ms / 1_000))
  if (all < 60) return `${all}${seconds}`
  const whole = Math.floor(all / 60)
  if (whole < 60) return `${whole}${minutes} ${all % 60}${seconds}`
  return `${Math.floor(whole / 60)}${hours} ${whole % 60}${minutes}`
}
