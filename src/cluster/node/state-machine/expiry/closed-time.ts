import { text } from '../../../../foundation/bytes.ts'
import type { Row } from '../../../storage/table/table.ts'
import { numberAt, putNumber, space } from '../row.ts'

/** Bounds the records of a directory that is nearly always closed, such as that of a daily script. */
const EXTENDED_MS_MAX = 7 * 24 * 60 * 60_000
/** The rows that say what has already happened: idempotency records, results, decisions and ended holds. */
const RECORD =
  /^(\+(once|published|request|saga|stream|two-phase)|\+(index|queue)\0[^\0]*\0(once|used|end|checkpoint)|dure-holds)\0/
const empty = new Uint8Array(0)

/**
 * The part of log time during which a single-process directory was closed. It counts against TTLs, but not against
 * records: an interrupted job or saga step could not be retried meanwhile, and would otherwise repeat its effects.
 */
export class ClosedTime {
  totalMs = 0
  /** Whether the directory was opened after the last command. The next one then includes the closed time. */
  isReopened = false

  /** Reads the value of `timeRow`. */
  load(time: Uint8Array | undefined): void {
    const [, totalMs = 0, isReopened] = decode(time)
    this.totalMs = totalMs
    this.isReopened = isReopened === 1
  }

  /** The row that stores log time, followed by this state if there is any. */
  timeRow(logTimeMs: number): Row {
    const own = this.totalMs > 0 || this.isReopened ? [this.totalMs, Number(this.isReopened)] : []
    return { key: Uint8Array.of(space.time), value: encode([logTimeMs, ...own]) }
  }

  /** Called for each command, with the distance of its timestamp from log time. */
  advance(stepMs: number): void {
    if (this.isReopened && stepMs > 0) this.totalMs += stepMs
    this.isReopened = false
  }

  /** The value of a new row in the expiry index: the closed time before its TTL began. */
  stamp(): Uint8Array {
    return this.totalMs === 0 ? empty : encode([this.totalMs])
  }

  /** If an expired key is a record, returns how much longer it is kept, and its next stamp. */
  extension(
    key: Uint8Array,
    readStamp: () => Uint8Array | undefined,
  ): { readonly byMs: number; readonly stamp: Uint8Array } | undefined {
    if (this.totalMs === 0 || !RECORD.test(text(key))) return undefined
    const [beforeMs = 0, extendedMs = 0] = decode(readStamp())
    if (extendedMs >= EXTENDED_MS_MAX) return undefined
    const closedMs = this.totalMs - beforeMs
    return { byMs: closedMs - extendedMs, stamp: encode([beforeMs, closedMs]) }
  }
}

function encode(numbers: readonly number[]): Uint8Array {
  const bytes = new Uint8Array(8 * numbers.length)
  for (const [at, number] of numbers.entries()) putNumber(bytes, 8 * at, number)
  return bytes
}

const decode = (bytes: Uint8Array = empty): number[] =>
  Array.from({ length: bytes.length / 8 }, (_, at) => numberAt(bytes, 8 * at))
