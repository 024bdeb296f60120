import type { ValueType } from '../../ports/key-value/keyspace-settings.ts'
import { bank } from '../workloads/bank/bank.ts'
import { counter } from '../workloads/counter/counter.ts'
import { additionsLoad } from '../workloads/leaderless/additions.ts'
import { cartsLoad } from '../workloads/leaderless/carts.ts'
import { checkConvergence } from '../workloads/leaderless/check-convergence.ts'
import { convergenceLoad } from '../workloads/leaderless/convergence.ts'
import { ownWritesLoad } from '../workloads/leaderless/own-writes.ts'
import { lease } from '../workloads/lease/lease.ts'
import { lock } from '../workloads/lock/lock.ts'
import { log } from '../workloads/log/log.ts'
import { longFork } from '../workloads/long-fork/long-fork.ts'
import { beginningOfWatch } from '../workloads/partitions/partitions.ts'
import { queue } from '../workloads/queue/queue.ts'
import { casRegister, register } from '../workloads/register/register.ts'
import { session } from '../workloads/session/session.ts'
import { set } from '../workloads/set/set.ts'
import { listAppend } from '../workloads/transactions/list-append.ts'
import { rwRegister } from '../workloads/transactions/rw-register.ts'
import { uniqueIds } from '../workloads/unique-ids/unique-ids.ts'
import { watch, watchFrom } from '../workloads/watch/watch.ts'
import type { Workload } from '../workloads/workload.ts'
import { checkedByValues, durableOverLink } from './link-checks.ts'
import { overTwoKeyspaces } from './two-keyspaces.ts'

export interface Level {
  readonly means: string
  readonly workload: Workload
  /**
   * Substitute workloads for typed values, which are changed by `update`, and for linked clusters, which have separate
   * versions.
   */
  readonly on?: { readonly [Target in ValueType | 'link']?: Workload }
}

const ofSessions = (means: string, workload: Workload): Level => ({
  means,
  workload,
  on: { link: checkedByValues(workload) },
})

/**
 * The guarantees that a keyspace can offer, roughly from the weakest to the strongest, and the workload that checks
 * each.
 */
export const levels = {
  agreement: {
    means: 'in the end all nodes have the same values',
    workload: {
      ...convergenceLoad,
      plan: (options) => ({
        ...convergenceLoad.plan(options),
        check: (history) => checkConvergence(history, { mayLose: true }),
      }),
    },
  },
  convergence: {
    means: 'no acknowledged write is lost to an older one',
    workload: convergenceLoad,
    on: { link: durableOverLink },
  },
  'own-writes': ofSessions('with a session token no client sees less than it wrote', ownWritesLoad),
  session: ofSessions('without a token no client sees less than it wrote or saw before', session),
  carts: {
    means: 'in the end a value has every item that clients added to it',
    workload: cartsLoad({}),
    on: { set: cartsLoad({ isSet: true }) },
  },
  'current-carts': {
    means: 'every read has all acknowledged items',
    workload: cartsLoad({ isCurrent: true }),
    on: { set: cartsLoad({ isSet: true, isCurrent: true }) },
  },
  additions: {
    means: 'in the end every acknowledged addition counts once',
    workload: additionsLoad({ isCounter: false }),
    on: { counter: additionsLoad({}) },
  },
  counter: {
    means: 'every read counts all acknowledged additions',
    workload: counter,
    on: { counter: additionsLoad({ isCurrent: true }) },
  },
  register: { means: 'no read is old: each key is linearizable', workload: register },
  'cas-register': { means: 'compare-and-set is linearizable', workload: casRegister },
  'unique-ids': { means: 'no two writes of a key get the same version', workload: uniqueIds },
  lock: { means: 'a key that is used as a lock has one holder at a time', workload: lock },
  set: { means: 'a list has every key that was created before it', workload: set },
  log: { means: 'appends are numbered without gaps', workload: log },
  queue: { means: 'each job is taken out once', workload: queue },
  'long-fork': { means: 'all lists show writes of different keys in one order', workload: longFork },
  'rw-register': { means: 'transactions on registers are strictly serializable', workload: rwRegister },
  'list-append': { means: 'transactions on lists are strictly serializable', workload: listAppend },
  bank: { means: 'a list outside a transaction never shows half a transfer', workload: bank },
  'two-keyspaces': {
    means: 'transactions over several keyspaces are strictly serializable',
    workload: overTwoKeyspaces(listAppend),
  },
  watch: {
    means: 'all watchers see all changes in one order',
    workload: { ...watch, plan: watchFrom(beginningOfWatch) },
  },
  lease: { means: 'a key on a lease fences its earlier holders', workload: lease },
} as const satisfies Record<string, Level>
export type LevelName = keyof typeof levels
export const levelNames = Object.keys(levels) as readonly LevelName[]
