import { utf8 } from '../../foundation/bytes.ts'
import { AUDIT, type AuditRecord, encodeAuditRecords } from '../../ports/access/audit.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import type { Runtime } from '../../runtime/runtime.ts'
import type { Log } from '../log/log.ts'

const WRITE_AFTER_MS = 500
/**
 * The maximum number of refused requests per minute that get their own audit record, so that a flood of bad requests
 * cannot fill the store.
 */
const REFUSALS_MAX = 200
const MINUTE_MS = 60_000
/** Maximum length of the recorded request, which may contain a long key. */
const CHARACTERS_MAX = 300
const RETENTION_MS = 30 * 24 * 60 * 60_000

/** Records administrative actions and refused requests in two places: the replicated store, and this node's log. */
export class AuditLog {
  readonly #runtime: Pick<Runtime, 'clock' | 'timer'>
  readonly #store: KeyValueStore
  readonly #node: number
  readonly #log: Log
  #waiting = new Map<string, AuditRecord>()
  #isWriting = false
  #minuteMs = Number.NEGATIVE_INFINITY
  #refusals = 0

  constructor(runtime: Pick<Runtime, 'clock' | 'timer'>, store: KeyValueStore, node: number, log: Log) {
    this.#runtime = runtime
    this.#store = store
    this.#node = node
    this.#log = log
  }

  record(who: string, what: string, served: boolean): void {
    const reported = what.length > CHARACTERS_MAX ? `${what.slice(0, CHARACTERS_MAX)}…` : what
    if (served || !this.#isRateLimited()) this.#add(who, reported, served)
    else this.#add('several', 'more than is written down', served)
  }

  #add(who: string, what: string, served: boolean): void {
    const id = JSON.stringify([who, what, served])
    const same = this.#waiting.get(id)
    const atMs = same?.atMs ?? this.#runtime.clock.wallMs()
    this.#waiting.set(id, { atMs, node: this.#node, who, what, served, count: (same?.count ?? 0) + 1 })
    if (same === undefined && !served) this.#refusals++
    if (same === undefined) this.#log[served ? 'info' : 'warn']('audit', { who, what, served })
    this.#writeSoon()
  }

  #isRateLimited(): boolean {
    const nowMs = this.#runtime.clock.monotonicMs()
    if (nowMs - this.#minuteMs >= MINUTE_MS) {
      this.#minuteMs = nowMs
      this.#refusals = 0
    }
    return this.#refusals >= REFUSALS_MAX
  }

  #writeSoon(): void {
    if (this.#isWriting) return
    this.#isWriting = true
    this.#runtime.timer(WRITE_AFTER_MS, () => void this.#write())
  }

  async #write(): Promise<void> {
    const notes = [...this.#waiting.values()]
    this.#waiting = new Map()
    try {
      await this.#store.commit({
        operations: [
          { kind: 'append', key: utf8(AUDIT), value: encodeAuditRecords(notes), ttlMs: RETENTION_MS },
        ],
      })
    } catch (error) {
      // Only warn if the audit records cannot be stored, because they have already been written to the node's log.
      this.#log.warn('audit-not-stored', { notes: notes.length, error })
    }
    this.#isWriting = false
    if (this.#waiting.size > 0) this.#writeSoon()
  }
}
