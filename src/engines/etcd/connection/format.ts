import { text, utf8 } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import {
  formatError,
  STORE_FORMAT,
  type StoredFormat,
  UNNUMBERED_FORMAT,
} from '../../../ports/key-value/store-format.ts'
import type { KeyValue } from '../wire/key-value-messages.ts'

/** The value of the key `\0dure/format`, such as `9` or `9 migrating`. */
export const encodeFormat = (isMigrating: boolean): Uint8Array =>
  utf8(`${STORE_FORMAT}${isMigrating ? ' migrating' : ''}`)

/** `pair` is the format's key, in a store that has been set up. */
export function decodeFormat(pair: KeyValue | undefined): StoredFormat {
  if (pair === undefined) return { format: UNNUMBERED_FORMAT, isMigrating: false }
  const [, format, rest] = /^(\d+)(.*)$/s.exec(text(pair.value)) ?? []
  if (format === undefined)
    throw new DureError(
      'corrupt',
      'the etcd key \\0dure/format holds no format number: restore it from a backup',
    )
  return { format: Number(format), isMigrating: rest !== '' }
}

/** Admits a client only while the store has its format. A migration's client is admitted only during the migration. */
export class FormatGate {
  readonly isMigration: boolean
  /** The revision of the format's key that was last admitted. Each write requires that the key is not newer. */
  revision = 0

  constructor(isMigration: boolean) {
    this.isMigration = isMigration
  }

  /** Returns the reason why the client must not use the store, if there is one. */
  check(pair: KeyValue | undefined): DureError | undefined {
    const found = decodeFormat(pair)
    if (found.format !== STORE_FORMAT || (found.isMigrating && !this.isMigration))
      return formatError('the store in etcd', found)
    if (found.isMigrating !== this.isMigration)
      return new DureError('not-acquired', 'another dure migrate has finished this migration')
    this.revision = pair!.modRevision
    return undefined
  }
}
