import { isUtf8 } from 'node:buffer'
import { DureError } from '../../foundation/errors.ts'
import { compactJson } from '../../foundation/json/compact-json.ts'
import { ENCODING_ADVICE } from './to-utf8.ts'

/** One record of a file, with its position for error messages. */
export interface FileRecord {
  /** The parsed record, only for reading fields: numbers may be rounded and fields reordered. */
  readonly record: Readonly<Record<string, unknown>>
  /** The original text of the record, compacted to one line if it spans several. */
  readonly json: string
  /** The record's number, starting at 1. */
  readonly number: number
  /** For a row of a table: the line of the file on which it starts. */
  readonly line?: number
}

const [QUOTE, BACKSLASH, COMMA, OPEN_LIST, CLOSE_LIST, OPEN, CLOSE, LINE_FEED] = [
  0x22, 0x5c, 0x2c, 0x5b, 0x5d, 0x7b, 0x7d, 0x0a,
]

/** A record larger than this is assumed to lack a closing quote or brace. */
const RECORD_BYTES_MAX = 16 << 20

/**
 * Streams the records of a JSON array or of JSON Lines in UTF-8, without holding the whole file in memory. `source` names the
 * input in messages.
 *
 * Errors: `invalid`, with the number of the record.
 */
export async function* readRecords(
  chunks: AsyncIterable<Uint8Array>,
  source: string,
): AsyncGenerator<FileRecord> {
  const scanner = new Scanner(source)
  for await (const chunk of chunks) yield* scanner.push(chunk)
  scanner.end()
}

/** The scanner's state between records. */
type ScannerState = 'before' | 'in-list' | 'after-record' | 'after-list' | 'in-lines'

class Scanner {
  readonly #source: string
  #state: ScannerState = 'before'
  /** Bytes of a record that began in an earlier chunk. */
  #held: Uint8Array[] = []
  #heldBytes = 0
  #isInRecord = false
  #depth = 0
  #isInText = false
  #isEscaped = false
  #number = 0

  constructor(source: string) {
    this.#source = source
  }

  *push(chunk: Uint8Array): Generator<FileRecord> {
    let begin = 0
    for (let i = 0; i < chunk.length; i++) {
      const byte = chunk[i]!
      if (this.#isInRecord) {
        if (!this.#endsRecord(byte)) continue
        yield this.#record(chunk.subarray(begin, i + 1))
        continue
      }
      if (byte === 0x20 || byte === 0x09 || byte === 0x0d || byte === LINE_FEED) continue
      // Skip a byte order mark, which appears at the start and where files were concatenated.
      if (byte === 0xef || byte === 0xbb || byte === 0xbf) continue
      if (this.#beginsRecord(byte)) begin = i
    }
    if (!this.#isInRecord) return
    this.#heldBytes += chunk.length - begin
    this.#held.push(chunk.slice(begin))
    if (this.#heldBytes > RECORD_BYTES_MAX)
      this.#refuseUnended(`record ${this.#number + 1} does not end within ${RECORD_BYTES_MAX} bytes`)
  }

  end(): void {
    if (this.#isInRecord) this.#refuseUnended(`it ends in the middle of record ${this.#number + 1}`)
    if (this.#state === 'in-list' || this.#state === 'after-record')
      this.#refuse(`the list does not end after record ${this.#number}`)
  }

  /** Consumes a byte between records. Returns true if it starts a record. */
  #beginsRecord(byte: number): boolean {
    const isOpen = byte === OPEN
    switch (this.#state) {
      case 'before':
        if (byte === OPEN_LIST) {
          this.#state = 'in-list'
          return false
        }
        if (isOpen) {
          this.#state = 'in-lines'
          return this.#begin()
        }
        break
      case 'in-lines':
        if (isOpen) return this.#begin()
        break
      case 'in-list':
        if (isOpen) return this.#begin()
        if (byte === CLOSE_LIST && this.#number === 0) {
          this.#state = 'after-list'
          return false
        }
        if (byte === CLOSE_LIST) this.#refuse(`the list ends with a comma, after record ${this.#number}`)
        break
      case 'after-record':
        if (byte === COMMA || byte === CLOSE_LIST) {
          this.#state = byte === COMMA ? 'in-list' : 'after-list'
          return false
        }
        break
      case 'after-list':
        break
    }
    return this.#refuse(
      `${JSON.stringify(String.fromCharCode(byte))} is unexpected ${this.#number === 0 ? 'at the start' : `after record ${this.#number}`}`,
    )
  }

  #begin(): true {
    this.#isInRecord = true
    this.#depth = 1
    return true
  }

  /** Consumes a byte of a record. Returns true if it ends the record. */
  #endsRecord(byte: number): boolean {
    if (this.#isInText) {
      if (this.#isEscaped) this.#isEscaped = false
      else if (byte === BACKSLASH) this.#isEscaped = true
      else if (byte === QUOTE) this.#isInText = false
      return false
    }
    if (byte === QUOTE) this.#isInText = true
    else if (byte === OPEN || byte === OPEN_LIST) this.#depth++
    else if (byte === CLOSE || byte === CLOSE_LIST) return --this.#depth === 0
    return false
  }

  #record(last: Uint8Array): FileRecord {
    const bytes = this.#held.length === 0 ? last : Buffer.concat([...this.#held, last])
    this.#held = []
    this.#heldBytes = 0
    this.#isInRecord = false
    if (this.#state === 'in-list') this.#state = 'after-record'
    const number = ++this.#number
    if (!isUtf8(bytes)) return this.#refuseEncoding(number)
    const json = decoder.decode(bytes)
    try {
      const record = JSON.parse(json)
      return { record, json: /[\r\n]/.test(json) ? compactJson(json) : json, number }
    } catch (error) {
      return this.#refuse(`record ${number} is not JSON (${syntaxProblem(json, error as Error)})`)
    }
  }

  /**
   * Throws for an unterminated record. If the record is not valid UTF-8, the encoding is reported as the cause: in
   * encodings such as Shift JIS, a character can end with the backslash byte, which appears to escape the closing
   * quote.
   */
  #refuseUnended(found: string): never {
    try {
      // Decode as a stream, because the file may be truncated inside a character.
      new TextDecoder('utf-8', { fatal: true }).decode(Buffer.concat(this.#held), { stream: true })
    } catch {
      return this.#refuseEncoding(this.#number + 1)
    }
    return this.#refuse(found)
  }

  #refuseEncoding(number: number): never {
    throw new DureError(
      'invalid',
      `record ${number} of ${this.#source} is not UTF-8 text: ${ENCODING_ADVICE}`,
    )
  }

  #refuse(found: string): never {
    throw new DureError(
      'invalid',
      `${this.#source} cannot be parsed: ${found}. It must be a JSON array of objects, or one object per line.`,
    )
  }
}

const decoder = new TextDecoder('utf-8')

/** Names the usual mistakes of other programs and of editing by hand. For the rest, it has V8's message. */
function syntaxProblem(json: string, { message }: Error): string {
  const withoutStrings = json.replaceAll(/\\./gs, '').replaceAll(/"[^"]*"/g, '""')
  if (/\b(NaN|Infinity)\b/.test(withoutStrings)) return 'it has NaN or Infinity: write null, or a string'
  if (/,\s*[}\]]/.test(withoutStrings)) return 'it has a comma before a closing bracket: remove the comma'
  // The line and column are relative to the record, not to the file. The excerpt would quote the user's values.
  return message.replace(/ \(line .*\)$|, (\.\.\.)?".* is not valid JSON$/s, '')
}
