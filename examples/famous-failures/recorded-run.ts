import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { DureError } from 'dure'
import type { FaultKind } from 'dure/testing'
import {
  type CheckResult,
  type HistoryEvent,
  type HistoryValue,
  type RecordedHistory,
  writeHistory,
} from 'dure/verify'

/** The history of a run with a custom fault schedule. Disposal saves it in `store/`, even if the run has failed. */
export class RecordedRun implements Disposable {
  readonly directory: string
  readonly #file: string
  readonly #events: HistoryEvent[] = []
  readonly #history: RecordedHistory = { origin: 'dure', events: this.#events }
  readonly #beganMs = performance.now()

  constructor(name: string) {
    this.directory = join('store', name, new Date().toISOString().replaceAll(/[-:]/g, ''))
    this.#file = join(this.directory, 'history.jsonl')
    mkdirSync(this.directory, { recursive: true })
  }

  add(event: Omit<HistoryEvent, 'index' | 'timeNs'>): void {
    const timeNs = Math.round((performance.now() - this.#beganMs) * 1e6)
    this.#events.push({ index: this.#events.length, ...event, timeNs })
  }

  /** Records one call from invocation to completion. Returns undefined if it failed or its outcome is unknown. */
  async call<Value extends HistoryValue>(
    about: {
      readonly process: number
      readonly f: string
      readonly key?: number
      readonly value: HistoryValue
    },
    body: () => Promise<Value>,
  ): Promise<Value | undefined> {
    this.add({ ...about, type: 'invoke' })
    try {
      const value = await body()
      this.add({ ...about, type: 'ok', value })
      return value
    } catch (error) {
      const isFailed = about.f === 'read' || (error instanceof DureError && error.outcome === 'failed')
      const told = error instanceof DureError ? error.code : String(error)
      this.add({ ...about, type: isFailed ? 'fail' : 'info', error: told })
      return undefined
    }
  }

  fault(phase: 'begin' | 'end', kind: FaultKind, described: string): void {
    this.add({ process: 'nemesis', type: 'info', f: `${phase}-${kind}`, value: described })
  }

  /** Prints the verdict, and the command that explains it. `model` is that command's name for `check`. */
  report(model: string, check: (history: RecordedHistory) => CheckResult): void {
    const { verdict, summary } = check(this.#history)
    console.log(`${verdict}: ${summary}`)
    console.log(`npx dure check ${this.#file} --model ${model}`)
  }

  [Symbol.dispose](): void {
    writeFileSync(this.#file, [...writeHistory(this.#history)].join(''))
  }
}
