import { DureError } from '../../foundation/errors.ts'
import { suggest } from '../../foundation/text/suggest.ts'
import { bank } from './bank/bank.ts'
import { blobs } from './blobs/blobs.ts'
import { cache } from './cache/cache.ts'
import { elections, locks, permits, remoteLocks } from './claims/claims.ts'
import { contention } from './contention/contention.ts'
import { conversations } from './conversations/conversations.ts'
import { counter } from './counter/counter.ts'
import { databases } from './databases/databases.ts'
import { eventStore } from './event-store/event-store.ts'
import { flows } from './flows/flows.ts'
import { indexes } from './indexes/indexes.ts'
import { jobControl, remoteJobs } from './job-control/job-control.ts'
import { jobs } from './jobs/jobs.ts'
import { additions } from './leaderless/additions.ts'
import { carts } from './leaderless/carts.ts'
import { convergence } from './leaderless/convergence.ts'
import { overlap } from './leaderless/overlap.ts'
import { ownWrites } from './leaderless/own-writes.ts'
import { lease } from './lease/lease.ts'
import { limiter } from './limiter/limiter.ts'
import { links } from './links/links.ts'
import { lock } from './lock/lock.ts'
import { log } from './log/log.ts'
import { longFork } from './long-fork/long-fork.ts'
import { mixed } from './mixed/mixed.ts'
import { outbox } from './outbox/outbox.ts'
import { partitions, spanning, splitWatch, splitWorkloads } from './partitions/partitions.ts'
import { inStep, primary } from './primary/primary.ts'
import { projections } from './projections/projections.ts'
import { queue } from './queue/queue.ts'
import { casRegister, register } from './register/register.ts'
import { reservations } from './reservations/reservations.ts'
import { sagas } from './sagas/sagas.ts'
import { schedules } from './schedules/schedules.ts'
import { session, sqlSession } from './session/session.ts'
import { set } from './set/set.ts'
import { remoteTopics } from './topics/remote-topics.ts'
import { topics } from './topics/topics.ts'
import { listAppend } from './transactions/list-append.ts'
import { rwRegister } from './transactions/rw-register.ts'
import { transfers } from './transfers/transfers.ts'
import { uniqueIds } from './unique-ids/unique-ids.ts'
import { watch } from './watch/watch.ts'
import type { Workload } from './workload.ts'

/** All workloads, from the simplest to the most complex. */
export const workloads: readonly Workload[] = [
  register,
  casRegister,
  set,
  counter,
  bank,
  listAppend,
  rwRegister,
  longFork,
  session,
  lock,
  lease,
  queue,
  uniqueIds,
  log,
  watch,
  mixed,
  transfers,
  contention,
  locks,
  elections,
  permits,
  topics,
  outbox,
  jobs,
  schedules,
  limiter,
  cache,
  blobs,
  jobControl,
  remoteJobs,
  eventStore,
  projections,
  indexes,
  overlap,
  convergence,
  additions,
  carts,
  ownWrites,
  partitions,
  primary,
  inStep,
  links,
  spanning,
  splitWatch,
  databases,
  flows,
  sagas,
  conversations,
  reservations,
]

/** Returns the workload with this name. If there is none, throws an `invalid` error that lists the workloads. */
export function workloadNamed(name: string): Workload {
  // Some workloads can be selected by name but are not in `workloads`. `sql-session` is omitted because `session`
  // includes all of its checks. The remote workloads check the server side of the HTTP API, and have their own test.
  const found = [...workloads, sqlSession, remoteLocks, remoteTopics, ...splitWorkloads].find(
    (workload) => workload.name === name,
  )
  if (found !== undefined) return found
  const names = workloads.map((workload) => workload.name)
  const meant = suggest(name, names)
  throw new DureError(
    'invalid',
    `there is no workload ${JSON.stringify(name)}.${meant === undefined ? '' : ` Did you mean ${meant}?`} The workloads are ${names.join(', ')}.`,
  )
}
