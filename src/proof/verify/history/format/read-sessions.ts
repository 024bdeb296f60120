import type { HistoryEvent, HistoryValue } from '../event.ts'
import { HistoryError } from '../history-error.ts'
import type { LinePosition } from './read-jepsen-log.ts'
import { NumberedSessions } from './read-numbered-sessions.ts'
import type { SessionsReader, SessionsVisitor } from './sessions-visitor.ts'

const lineStart = 0
const afterLetter = 1
const beforeKey = 2
const inKey = 3
const beforeValue = 4
const inValue = 5
const afterValue = 6
const inSeparator = 7

const expectations: readonly string[] = [
  'r key value, w key value, ----- or =====',
  'a blank after r or w',
  'the key, a number',
  'a digit of the key, or a blank',
  'the value, a number',
  'a digit of the value, or the end of the line',
  'the end of the line',
  'the end of the line',
]

/**
 * The limit on keys and values in a session file. It allows 64- and 128-bit identifiers. No tool writes much longer
 * numbers, and they are slow to parse.
 */
const numberMax = 10n ** 38n

const newline = 10
const minus = 45
const equals = 61
const letterR = 114
const letterW = 119

/**
 * Reads sessions of transactions in the text format of the AWDIT isolation checker. Each line is `r key value`,
 * `w key value`, `-----` (next transaction) or `=====` (next session). The format `r(key,value,session,transaction)`
 * is also accepted; see `NumberedSessions`. The input can be split into chunks at any point.
 *
 * ```ts
 * readSessions(['w 0 1\n=====\nr 0 1\n'], visitor)
 * ```
 */
export function readSessions(chunks: Iterable<string>, visitor: SessionsVisitor): void {
  const { isNumbered, text } = lookAtBeginning(chunks)
  const reader = isNumbered ? new NumberedSessions(visitor) : new SessionsParser(visitor)
  for (const chunk of text) reader.feed(chunk)
  reader.end()
}

/**
 * Reads a file in the session format of `readSessions` as history events. Each transaction becomes an `invoke` followed
 * directly by its `ok`.
 */
export function* readSessionEvents(chunks: Iterable<string>, place: LinePosition): Generator<HistoryEvent> {
  const { isNumbered, text } = lookAtBeginning(chunks)
  const collector = new EventCollector(() => reader.line)
  const reader: SessionsReader = isNumbered ? new NumberedSessions(collector) : new SessionsParser(collector)
  for (const chunk of text) {
    reader.feed(chunk)
    yield* collector.take(place)
  }
  reader.end()
  collector.close()
  yield* collector.take(place)
}

/**
 * Peeks at the first operation to detect the format. `isNumbered` is true for `r(key,value,session,transaction)`, and
 * false for `r key value`. The returned `text` is the whole input, including the peeked part.
 */
function lookAtBeginning(chunks: Iterable<string>): {
  readonly isNumbered: boolean
  readonly text: Iterable<string>
} {
  const rest = chunks[Symbol.iterator]()
  let beginning = ''
  while (beginning.trimStart().length < 2) {
    const next = rest.next()
    if (next.done === true) break
    beginning += next.value
  }
  const text = function* (): Generator<string> {
    yield beginning
    for (let next = rest.next(); next.done !== true; next = rest.next()) yield next.value
  }
  return { isNumbered: /^\s*[rw]\(/.test(beginning), text: text() }
}

class SessionsParser implements SessionsReader {
  line = 1
  readonly #visitor: SessionsVisitor
  #state = lineStart
  #column = 0
  #separator = 0
  #isWrite = false
  #key: number | bigint = 0
  #value: number | bigint = 0
  #sessions = 0
  #transactions = 0
  #isSessionOpen = false
  #isTransactionOpen = false

  constructor(visitor: SessionsVisitor) {
    this.#visitor = visitor
  }

  feed(chunk: string): void {
    for (let at = 0; at < chunk.length; at++) this.#feedCode(chunk.charCodeAt(at))
  }

  end(): void {
    if (!this.#isLineComplete()) {
      this.#column++
      throw this.#error('the end of the text')
    }
    if (this.#state === inValue) this.#emit()
  }

  #feedCode(code: number): void {
    this.#column++
    const digit = code - 48
    if (digit >= 0 && digit <= 9) this.#feedDigit(digit, code)
    else if (code > 32) this.#feedLetter(code)
    else this.#feedBlank(code)
  }

  #feedDigit(digit: number, code: number): void {
    switch (this.#state) {
      case inKey:
        this.#key = this.#withDigit(this.#key, digit)
        return
      case inValue:
        this.#value = this.#withDigit(this.#value, digit)
        return
      case beforeKey:
        this.#key = digit
        this.#state = inKey
        return
      case beforeValue:
        this.#value = digit
        this.#state = inValue
        return
      default:
        throw this.#error(JSON.stringify(String.fromCharCode(code)))
    }
  }

  #feedLetter(code: number): void {
    const isStart = this.#state === lineStart
    if (isStart && (code === letterR || code === letterW)) {
      this.#isWrite = code === letterW
      this.#state = afterLetter
      return
    }
    const isSeparator = code === minus || code === equals
    if (!isSeparator || !(isStart || (this.#state === inSeparator && code === this.#separator)))
      throw this.#error(JSON.stringify(String.fromCharCode(code)))
    this.#separator = code
    this.#isTransactionOpen = false
    if (code === equals) this.#isSessionOpen = false
    this.#state = inSeparator
  }

  #feedBlank(code: number): void {
    if (code === newline) {
      if (!this.#isLineComplete()) throw this.#error('the end of the line')
      if (this.#state === inValue) this.#emit()
      this.#state = lineStart
      this.line++
      this.#column = 0
    } else if (this.#state === inValue) {
      this.#emit()
      this.#state = afterValue
    } else if (this.#state === inKey) this.#state = beforeValue
    else if (this.#state === afterLetter) this.#state = beforeKey
  }

  #isLineComplete(): boolean {
    return this.#state === lineStart || this.#state >= inValue
  }

  #emit(): void {
    if (!this.#isSessionOpen) this.#visitor.session(this.#sessions++)
    if (!this.#isTransactionOpen) this.#visitor.transaction(2 * this.#transactions++)
    this.#isSessionOpen = true
    this.#isTransactionOpen = true
    if (this.#isWrite) this.#visitor.write(this.#key, this.#value)
    else this.#visitor.read(this.#key, this.#value)
  }

  #withDigit(number: number | bigint, digit: number): number | bigint {
    // Below 900719925474099, appending any digit still gives a safe integer.
    if (number < 900_719_925_474_099) return (number as number) * 10 + digit
    if (number >= numberMax) throw this.#error('a number of more than 39 digits')
    return withManyDigits(number, digit)
  }

  #error(found: string): HistoryError {
    return new HistoryError({
      found,
      expected: expectations[this.#state]!,
      advice: 'The input is truncated or malformed there: repair it, or record it again.',
      line: this.line,
      column: this.#column,
    })
  }
}

function withManyDigits(number: number | bigint, digit: number): number | bigint {
  const exact = BigInt(number) * 10n + BigInt(digit)
  return exact <= BigInt(Number.MAX_SAFE_INTEGER) ? Number(exact) : exact
}

class EventCollector implements SessionsVisitor {
  readonly #line: () => number
  #session = 0
  #call = 0
  #callLine = 0
  #asked: HistoryValue[] = []
  #answered: HistoryValue[] = []
  #events: { readonly event: HistoryEvent; readonly line: number }[] = []

  constructor(line: () => number) {
    this.#line = line
  }

  session(number: number): void {
    this.close()
    this.#session = number
  }

  transaction(event: number): void {
    this.close()
    this.#call = event
    this.#callLine = this.#line()
  }

  read(key: number | bigint, value: number | bigint): void {
    this.#asked.push(['r', key, null])
    this.#answered.push(['r', key, value])
  }

  write(key: number | bigint, value: number | bigint): void {
    const write: HistoryValue = ['w', key, value]
    this.#asked.push(write)
    this.#answered.push(write)
  }

  abortedWrite(key: number | bigint, value: number | bigint, index: number): void {
    this.close()
    const event = { process: `aborted ${index}`, f: 'txn', value: [['w', key, value]] } as const
    const line = this.#line()
    this.#events.push(
      { event: { index, type: 'invoke', ...event }, line },
      { event: { index: index + 1, type: 'fail', ...event }, line },
    )
  }

  /** Ends the current transaction, and queues its `invoke` and `ok` events. An empty transaction is dropped. */
  close(): void {
    if (this.#answered.length === 0) return
    const process = this.#session
    const index = this.#call
    const line = this.#callLine
    this.#events.push(
      { event: { index, process, type: 'invoke', f: 'txn', value: this.#asked }, line },
      { event: { index: index + 1, process, type: 'ok', f: 'txn', value: this.#answered }, line },
    )
    this.#asked = []
    this.#answered = []
  }

  *take(place: LinePosition): Generator<HistoryEvent> {
    const events = this.#events
    this.#events = []
    for (const { event, line } of events) {
      place.line = line
      yield event
    }
  }
}
