import type { CommandContext } from '../command-context.ts'
import { printable } from './style.ts'
import type { ShownValue } from './value.ts'

/** A note that a value is not JSON, which is what applications expect by default. */
export function otherThanJson({ styles }: CommandContext, key: string, { encoding }: ShownValue): string {
  const found = encoding === 'text' ? 'text' : 'bytes'
  const advice = 'programs that read JSON need a codec or `onUnreadable` for it'
  return styles.stderr('quiet', `${printable(key)} holds ${found}, not JSON: ${advice}`)
}
