import { DureError, type ErrorCode } from '../../../foundation/errors.ts'
import type { CallOptions } from '../../../ports/key-value/key-value-store.ts'
import type { Clock } from '../../../runtime/clock.ts'
import { collectCurrentTick } from '../scheduling.ts'

/** What one caller wants of a call to the store. */
export interface BatchedCall {
  /** Gives the signal, and the time that is left. It may throw when the time is over. */
  readonly call: () => CallOptions
}

export interface Needs {
  /** How many of a call's keys it takes. */
  readonly keyCount: number
  /** Parts with a common name never share a call. */
  readonly names: readonly string[]
}

/** Makes one call. It answers for each part in order; undefined for a part among several that has to be sent again alone. */
export type Send<Asked, Answer> = (
  parts: readonly Asked[],
  options: CallOptions,
) => Promise<readonly (Answer | undefined)[]>

interface Member<Asked, Answer> {
  readonly part: Asked
  readonly resolve: (answer: Answer | Promise<Answer>) => void
  readonly reject: (error: unknown) => void
}

interface Group<Asked, Answer> {
  readonly timeoutMs: number
  readonly members: Member<Asked, Answer>[]
  readonly names: Set<string>
  keyCount: number
}

/** Well within the limits of a commit. Several calls of this size keep the client and the nodes busy at the same time. */
const KEYS_MAX = 48
/** A group has the deadline of its first member, so the others' timeouts may differ from it by this fraction at most. */
const TIMEOUT_SPREAD = 0.005
/** After a refusal. The same callers would probably be refused together again. */
const ALONE_MS = 10_000
const REFUSALS: readonly ErrorCode[] = ['invalid', 'unsupported', 'forbidden']

/** Calls to the store that begin at the same moment become one call. No call waits for a later one. */
export class CallBatcher<Asked extends BatchedCall, Answer> {
  readonly #clock: Clock
  readonly #send: Send<Asked, Answer>
  #open: Group<Asked, Answer> | undefined
  #aloneUntilMs: number | undefined

  constructor(clock: Clock, send: Send<Asked, Answer>) {
    this.#clock = clock
    this.#send = send
  }

  add(part: Asked, needs: Needs): Promise<Answer> {
    return new Promise((resolve, reject) => {
      const { signal, timeoutMs } = part.call()
      // A signal would end the call for all.
      if (signal !== undefined || timeoutMs === undefined || this.#wasRefusedLately)
        return resolve(this.sendAlone(part))
      let group = this.#open
      if (group === undefined || !hasRoom(group, needs, timeoutMs)) {
        group = { timeoutMs, members: [], names: new Set(), keyCount: 0 }
        this.#open = group
        void this.#sendSoon(group)
      }
      group.members.push({ part, resolve, reject })
      group.keyCount += needs.keyCount
      for (const name of needs.names) group.names.add(name)
    })
  }

  async sendAlone(part: Asked): Promise<Answer> {
    return (await this.#send([part], part.call()))[0]!
  }

  get #wasRefusedLately(): boolean {
    return this.#aloneUntilMs !== undefined && this.#clock.monotonicMs() < this.#aloneUntilMs
  }

  async #sendSoon(group: Group<Asked, Answer>): Promise<void> {
    await collectCurrentTick()
    if (this.#open === group) this.#open = undefined
    const { members, timeoutMs } = group
    const parts = members.map(({ part }) => part)
    let answers: readonly (Answer | undefined)[] = []
    try {
      answers = await this.#send(parts, { timeoutMs })
    } catch (error) {
      if (members.length === 1 || !isRefusal(error)) {
        for (const { reject } of members) reject(error)
        return
      }
      // The store may have refused only one of them, or only their sum.
      this.#aloneUntilMs = this.#clock.monotonicMs() + ALONE_MS
    }
    for (let i = 0; i < members.length; i++) members[i]!.resolve(answers[i] ?? this.sendAlone(parts[i]!))
  }
}

const isRefusal = (error: unknown): boolean =>
  error instanceof DureError && error.outcome === 'failed' && REFUSALS.includes(error.code)

const hasRoom = <Asked, Answer>(
  group: Group<Asked, Answer>,
  { keyCount, names }: Needs,
  timeoutMs: number,
): boolean =>
  group.keyCount + keyCount <= KEYS_MAX &&
  Math.abs(group.timeoutMs - timeoutMs) <= TIMEOUT_SPREAD * timeoutMs &&
  !names.some((name) => group.names.has(name))
