import { utf8 } from '../../foundation/bytes.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'

const NAME_BYTES_MAX = 512

/**
 * Validates the name of a lock, an election or a schedule. Such names often contain application data (`bill/7`), so unlike
 * resource names they may be any string that fits in a key.
 */
export function checkLockName(what: string, name: string): void {
  if (typeof name !== 'string' || name === '') {
    refuseArgument(`the name of the ${what} is ${JSON.stringify(name)}`, 'pass a non-empty string')
  }
  if (name.includes('\0') || !name.isWellFormed()) {
    refuseArgument(
      `the name of the ${what} ${JSON.stringify(name)} contains a NUL character or half a surrogate pair`,
      'use other characters',
    )
  }
  // A UTF-16 code unit takes at most three bytes in UTF-8, so short names need not be encoded.
  if (3 * name.length <= NAME_BYTES_MAX) return
  const sizeBytes = utf8(name).length
  if (sizeBytes > NAME_BYTES_MAX) {
    refuseArgument(`the name of the ${what} has ${sizeBytes} bytes`, `use at most ${NAME_BYTES_MAX}`)
  }
}
