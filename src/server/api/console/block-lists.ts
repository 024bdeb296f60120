import { findDeadLetters } from '../../../app/find-dead-letters.ts'
import { type Contender, type LockKind, listLocks } from '../../../blocks/lock/inspect.ts'
import { countQueues } from '../../../blocks/queue/inspect.ts'
import { listSagas, readSaga, sagaNamesInternalLast } from '../../../blocks/saga/inspect.ts'
import { inspectSchedule, scheduleNames } from '../../../blocks/schedule/inspect.ts'
import { listServices, type ServiceSummary } from '../../../blocks/service/inspect.ts'
import { inspectTopic, topicNames } from '../../../blocks/topic/inspect.ts'
import { StoredEventLog } from '../../../blocks/topic/stored-log/stored-event-log.ts'
import { stringifyAnyDepth } from '../../../foundation/json/json-depth.ts'
import { rowsOf } from '../../../ports/access/permission.ts'
import { nodeTime } from '../../../runtime/node/node-time.ts'
import { readDatabases } from '../../../sql/replicas/inspect.ts'
import { list, READING } from './list.ts'

/**
 * Limits on the events read per consumer group with a blocked key, and on the rows read for all locks together. They
 * keep these lists small enough for the timeline.
 */
const EVENTS_MAX = 500
const LOCK_ROWS_MAX = 5_000
const DATA_CHARACTERS_MAX = 2_000

const lockList = (kind: LockKind) =>
  list({
    async *find(store) {
      const toJson = ({ by, since }: Contender) => ({ by, since })
      const locks = await listLocks(store, kind, { ...READING, limit: LOCK_ROWS_MAX })
      for (const { name, holders, waiters } of locks)
        yield { name, holders: holders.map(toJson), waiting: waiters.map(toJson) }
    },
  })

/** The lists that the timeline samples. Their fields are a released format. */
export const blockLists = {
  locks: lockList('lock'),
  elections: lockList('election'),
  queues: list({
    seeks: true,
    async *find(store, { after }) {
      // Report a timestamp rather than an age, so that the response stays the same while nothing happens.
      const nowMs = nodeTime.clock.wallMs()
      const runtime = { ...nodeTime, clock: { ...nodeTime.clock, wallMs: () => nowMs } }
      for await (const { oldestWaitMs, retrying: _, ...queue } of countQueues(
        { store, runtime },
        READING,
        after,
      ))
        yield { ...queue, isPart: false, oldestAtMs: oldestWaitMs > 0 ? nowMs - oldestWaitMs : undefined }
    },
  }),
  topics: list({
    seeks: true,
    async *find(store, { after }) {
      for (const name of await topicNames(store, READING, { after })) yield { name }
    },
    async load(store, { name }) {
      const options = { ...READING, eventsMax: EVENTS_MAX }
      const topic = await inspectTopic(store, new StoredEventLog(store, READING), name, options)
      const groups = topic.groups.map(({ name, members, events, oldestAtMs, deadLetters }) => ({
        name,
        members,
        events,
        oldestAtMs,
        deadLetters,
      }))
      return { ...topic, groups }
    },
  }),
  /** The last run of a schedule has its result or error. */
  schedules: list({
    sourcesOf: () => [rowsOf('+schedule', '*', 'read')],
    seeks: true,
    async *find(store, { after }) {
      for await (const name of scheduleNames(store, READING, after)) yield { name }
    },
    async load(store, { name }) {
      const schedule = await inspectSchedule(store, name, READING)
      const { when = '', dueAt = 0, begunAt, by = '', runs } = schedule ?? {}
      return { name, when, dueAt, ...(begunAt !== undefined && { begunAt, by }), last: runs?.[0] }
    },
  }),
  /** The runs of all sagas, with names such as `trip/o-17`. */
  sagas: list({
    sourcesOf: () => [rowsOf('+saga', '*', 'read')],
    async *find(store) {
      const context = { store, runtime: nodeTime }
      for await (const name of sagaNamesInternalLast(store, READING)) {
        const runs = listSagas(context, name, { timeoutMs: READING.timeoutMs }, READING)
        for await (const { saga, id, version: _, ...run } of runs) yield { name: `${saga}/${id}`, ...run }
      }
    },
  }),
  /** The steps of one run, in the order in which they started. */
  steps: list({
    sourcesOf: ({ name = '*' }) => [rowsOf('+saga', name.split('/')[0]!, 'read')],
    async *find(store, { name = '' }) {
      const at = name.indexOf('/')
      if (at < 1) return
      const run = await readSaga({ store, runtime: nodeTime }, name.slice(0, at), name.slice(at + 1), READING)
      yield* run?.steps ?? []
    },
  }),
  /** The dead letters of one queue or consumer group. */
  letters: list({
    async *find(store, { name: owner = '' }) {
      // A name with a slash identifies a saga, not a queue or consumer group, so there are no dead letters to list.
      if (owner === '' || owner.includes('/')) return
      for await (const letter of findDeadLetters(store, owner, READING)) {
        const { id: name, topic, attempts, error, failedAtMs, data } = letter
        // An event is labelled with its key, and a job with its id.
        const key = topic === undefined ? name : (letter.key ?? name)
        const text = typeof data === 'string' ? data : stringifyAnyDepth(data)
        yield { name, topic, key, attempts, error, failedAtMs, data: text.slice(0, DATA_CHARACTERS_MAX) }
      }
    },
    // Only the letters show whether the name is that of a queue, or of consumer groups, and in which topics.
    sourcesOf: ({ name: owner = '' }, letters) =>
      [...new Set(letters.map(({ topic }) => topic))].map((topic) =>
        topic === undefined ? rowsOf('+queue', owner, 'read') : rowsOf('+group', topic, 'read'),
      ),
  }),
  services: list({
    async *find(store) {
      const toJson = ({ url, by, since }: ServiceSummary['instances'][number]) => ({ url, by, since })
      for await (const { name, instances, down, breakers } of listServices(store, READING)) {
        yield {
          name,
          processes: instances.map(toJson),
          ...(down.length > 0 && { down: down.map(toJson) }),
          breakers: breakers.map(({ url, route, state, by }) => ({ url, route, state, by })),
        }
      }
    },
  }),
  databases: list({
    async *find(store) {
      yield* await readDatabases(store, READING)
    },
  }),
}
