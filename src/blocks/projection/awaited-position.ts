import type { LogPosition } from '../../ports/event-log/event-log.ts'
import { leaderless } from '../../ports/event-log/position.ts'
import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import { backlogOf } from '../outbox/backlog.ts'
import { parseCursor } from '../topic/cursor.ts'
import { StoredEventLog } from '../topic/stored-log/stored-event-log.ts'
import type { TopicHandle } from '../topic/topic.ts'

type Source = Pick<TopicHandle<unknown>, 'name' | 'log' | 'store'>

/** The position for which one call of `upTo` waits: that of a cursor, or the end of the source. */
export class AwaitedPosition {
  readonly #source: Source
  readonly #goal: string
  #position: LogPosition | undefined
  /** The end of the outbox at the first read. Later transactions do not prolong the wait. */
  #outboxEnd: LogPosition | undefined
  #obstacle: string | undefined

  constructor(source: Source, cursor: string) {
    this.#source = source
    this.#goal = cursor === 'end' ? `the end of ${source.name}` : 'the cursor'
    if (cursor !== 'end') this.#position = parseCursor(source.log, cursor)
  }

  get isKnown(): boolean {
    return this.#position !== undefined
  }

  /** Returns undefined while some committed events have no position yet, or a partition does not report its end. */
  async read(call: CallOptions): Promise<LogPosition | undefined> {
    if (this.#position !== undefined) return this.#position
    const { name, log } = this.#source
    if (!(log instanceof StoredEventLog) && !(await this.#isRelayed(call))) {
      this.#obstacle = 'some of its events still wait in the outbox'
      return undefined
    }
    const { end } = await log.extent(name, { ...call, allowPartial: true })
    const [partition] = leaderless(end)
    this.#obstacle = partition === undefined ? undefined : `its partition ${partition} has no leader`
    if (partition === undefined) this.#position = end
    return this.#position
  }

  timeoutMessage(projection: string, waitMs: number): string {
    const reason = this.#obstacle ?? 'check that a process runs it, and see `dure projection list`'
    return `projection ${projection} did not reach ${this.#goal} within ${waitMs} ms: ${reason}`
  }

  async #isRelayed(call: CallOptions): Promise<boolean> {
    const { events, end } = await backlogOf(this.#source.store, this.#source.name, call, this.#outboxEnd)
    this.#outboxEnd = end
    return events === 0
  }
}
