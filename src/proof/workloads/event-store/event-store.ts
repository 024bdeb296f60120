import { ClaimSession } from '../../../blocks/core/claim/claim-session.ts'
import { EventStore } from '../../../blocks/event-store/event-store.ts'
import { StoredEventLog } from '../../../blocks/topic/stored-log/stored-event-log.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { HistoryValue } from '../../verify/history/event.ts'
import { ok } from '../client.ts'
import { limit, mix, repeat, retried } from '../generator/combinators.ts'
import type { WorkerContext, Workload } from '../workload.ts'
import { checkStreams } from './check-streams.ts'
import { type Decided, decidedTogether, fold, type Program, programs } from './programs.ts'

const STREAMS = 6
/** The number of events between snapshots of a stream. It is small, so that most loads start from a snapshot. */
const SNAPSHOT_EVERY = 7
const TWO_EVENTS_EVERY = 5

/**
 * The state of a stream. It is a Map to test that `evolve` may mutate state in place, and that snapshots preserve Maps.
 */
type Digest = Map<'digest', number>

/**
 * Returns the digest in a stream's state, and then overwrites it. This tests that mutating a state that the event store
 * returned has no effect on the store.
 */
function consumed(state: Digest): number {
  const digest = state.get('digest')!
  state.set('digest', -1)
  return digest
}

const streamOf = (value: number): string => `${value % STREAMS}`

/**
 * A workload in which two releases of an application run concurrent commands ("decisions") that append events to a few
 * streams. Some commands are sent twice with one idempotency key, and some are sent simultaneously so that they share a
 * commit.
 *
 * Each event records the stream state that its command saw. The check requires that state to reflect exactly the
 * stream's earlier events.
 */
export const eventStore: Workload = {
  name: 'event-store',
  description: 'makes decisions on event streams; each decision saw all earlier events, and is applied once',
  plan({ prefix }) {
    let count = 0
    let repeated = 0
    const place = prefix.replaceAll('/', '-')
    const decide = repeat(() => ({ f: 'decide', value: 2 * count++ }))
    const together = repeat(() => {
      const value = 2 * count
      count += decidedTogether(value).length
      return { f: 'together', value }
    })
    // Generates each odd decision number twice, so that two calls use the same idempotency key.
    const once = repeat(() => ({ f: 'once', value: 2 * Math.floor(repeated++ / 2) + 1 }))
    const read = repeat(({ random }) => ({ f: 'read', value: random.integer(0, STREAMS - 1) }))
    return {
      load: mix([decide, decide, together, once, read]),
      finalReads: retried(
        limit(
          1,
          repeat(() => ({ f: 'drain', value: null })),
        ),
      ),
      atLeast: { decide: 8, together: 2, once: 2, read: 2 },
      open(context) {
        const program = programs[context.process % programs.length]!
        const session = new ClaimSession(context)
        const streams = openStreams(context, session, { place, program })
        return {
          async invoke({ f, value }, { timeoutMs }) {
            if (f === 'drain') return ok(await allOf(context, session, place, timeoutMs))
            if (f === 'read') {
              const { state, length } = await streams.get(`${value}`, { timeoutMs })
              return ok([value as number, program, length, consumed(state)])
            }
            const options = { timeoutMs, ...(f === 'once' && { idempotencyKey: `${value}` }) }
            const decideOne = (number: number) =>
              streams
                .decide(streamOf(number), (saw) => eventsOf(number, consumed(saw), program), options)
                .then(consumed)
            if (f === 'together') return ok(await outcomesOf(decidedTogether(value as number).map(decideOne)))
            await decideOne(value as number)
            return ok(value)
          },
          close: () => session.close(),
        }
      },
      check: (history) => checkStreams(history),
    }
  },
}

function eventsOf(number: number, saw: number, program: Program): Decided[] {
  const first = { event: 2 * number, saw, program }
  if (number % TWO_EVENTS_EVERY !== 0) return [first]
  return [first, { event: 2 * number + 1, saw: fold(program, saw, first.event), program }]
}

/**
 * Returns the outcome of each decision. Throws if none was acknowledged, so that the call is not counted as successful.
 */
async function outcomesOf(decisions: readonly Promise<unknown>[]): Promise<string[]> {
  const errors = (await Promise.allSettled(decisions)).map((ended) => {
    if (ended.status === 'fulfilled') return undefined
    if (ended.reason instanceof DureError) return ended.reason
    throw ended.reason
  })
  if (!errors.includes(undefined)) throw errors.find((error) => error?.outcome === 'unknown') ?? errors[0]
  return errors.map((error) => error?.outcome ?? 'ok')
}

const openStreams = (
  context: WorkerContext,
  session: ClaimSession,
  { place, program }: { readonly place: string; readonly program: Program },
): EventStore<Digest, Decided> =>
  new EventStore({ ...context, session, log: new StoredEventLog(context.store) }, `${place}streams`, {
    initial: new Map([['digest', 0]]),
    evolve(state: Digest, decided: Decided) {
      state.set('digest', fold(program, state.get('digest')!, decided.event))
      Object.assign(decided, { event: -1, saw: -1 })
      return state
    },
    snapshot: { every: SNAPSHOT_EVERY, version: program },
  })

/**
 * Returns three things for each stream: its events as `[number, event, saw, program]`; its events as read from the
 * topic that combines all streams; and its state as loaded by a new process of each program release.
 */
async function allOf(
  context: WorkerContext,
  session: ClaimSession,
  place: string,
  timeoutMs: number,
): Promise<Map<string, HistoryValue>> {
  const [one, two] = programs.map((program) => openStreams(context, session, { place, program }))
  const found = new Map<string, HistoryValue>()
  for (let i = 0; i < STREAMS; i++) {
    const events: HistoryValue[] = []
    for await (const { number, data } of one!.events(`${i}`, { timeoutMs })) {
      events.push([number, data.event, data.saw, data.program])
    }
    found.set(`events ${i}`, events)
    const states = [await one!.get(`${i}`, { timeoutMs }), await two!.get(`${i}`, { timeoutMs })]
    found.set(
      `states ${i}`,
      states.map(({ state, length }) => [length, consumed(state)]),
    )
  }
  const topic = new Map<string, number[]>()
  for await (const { key, data } of one!.read({ follow: false })) {
    topic.getOrInsert(key, []).push(data.event)
  }
  for (const [key, events] of topic) found.set(`topic ${key}`, events)
  return found
}
