import { HistoryError } from '../history-error.ts'
import type { SessionsReader, SessionsVisitor } from './sessions-visitor.ts'

interface Transaction {
  readonly line: number
  /**
   * The transaction's operations as a flat array, with three elements for each: whether it is a write, the key, and the
   * value.
   */
  readonly steps: (boolean | number | bigint)[]
}

const operation = /^\s*([rw])\(\s*(\d{1,39})\s*,\s*(\d{1,39})\s*,\s*(\d{1,39})\s*,\s*(-1|\d{1,39})\s*\)\s*$/
const aborted = '-1'

/**
 * Reads the history format of the isolation checkers Plume, PolySI, IsoVista and AWDIT. Each line is one operation,
 * such as `w(key,value,session,transaction)`; the transaction id -1 means aborted. A session's transactions are ordered
 * by their first lines. Lines of different transactions may be interleaved, so the visitor is called only after the
 * whole text has been read.
 */
export class NumberedSessions implements SessionsReader {
  line = 0
  readonly #visitor: SessionsVisitor
  readonly #sessions = new Map<string, Map<string, Transaction>>()
  readonly #abortedWrites: {
    readonly line: number
    readonly key: number | bigint
    readonly value: number | bigint
  }[] = []
  #carried = ''

  constructor(visitor: SessionsVisitor) {
    this.#visitor = visitor
  }

  feed(chunk: string): void {
    const lines = (this.#carried + chunk).split('\n')
    this.#carried = lines.pop()!
    for (const line of lines) this.#take(line)
  }

  end(): void {
    this.#take(this.#carried)
    let event = 0
    for (const [session, transactions] of this.#sessions) {
      this.#visitor.session(Number(session))
      for (const { line, steps } of transactions.values()) {
        this.line = line
        this.#visitor.transaction(event)
        event += 2
        for (let at = 0; at < steps.length; at += 3) {
          const [key, value] = [steps[at + 1] as number | bigint, steps[at + 2] as number | bigint]
          if (steps[at] === true) this.#visitor.write(key, value)
          else this.#visitor.read(key, value)
        }
      }
    }
    for (const { line, key, value } of this.#abortedWrites) {
      this.line = line
      this.#visitor.abortedWrite(key, value, event)
      event += 2
    }
  }

  #take(text: string): void {
    this.line++
    if (text.trim() === '') return
    const found = operation.exec(text)
    if (found === null) throw this.#malformed(text)
    const [, letter, keyText, valueText, session, number] = found as unknown as readonly string[]
    const isWrite = letter === 'w'
    const [key, value] = [numberOf(keyText!), numberOf(valueText!)]
    if (number === aborted) {
      if (isWrite) this.#abortedWrites.push({ line: this.line, key, value })
      return
    }
    let transactions = this.#sessions.get(session!)
    if (transactions === undefined) this.#sessions.set(session!, (transactions = new Map()))
    const transaction = transactions.get(number!)
    if (transaction === undefined)
      transactions.set(number!, { line: this.line, steps: [isWrite, key, value] })
    else transaction.steps.push(isWrite, key, value)
  }

  #malformed(text: string): HistoryError {
    return new HistoryError({
      found: JSON.stringify(text.length > 80 ? `${text.slice(0, 79)}…` : text),
      expected: 'r(key,value,session,transaction) or w(key,value,session,transaction), all of them numbers',
      advice: 'The input is truncated or malformed there: repair it, or record it again.',
      line: this.line,
      column: 1,
    })
  }
}

function numberOf(digits: string): number | bigint {
  const number = Number(digits)
  return Number.isSafeInteger(number) ? number : BigInt(digits)
}
