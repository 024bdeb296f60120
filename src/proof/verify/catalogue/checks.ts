/** What a check examines: the order of single operations, the order of transactions, or one specific property. */
export type CheckFamily = 'linearizability' | 'transactions' | 'isolation' | 'single'

/** An option that is specific to one check: its accepted values and its meaning. */
export interface CheckSetting {
  readonly type: 'number' | 'boolean' | readonly string[]
  readonly about: string
}

export interface CheckDescription {
  /** A one-line description of the operations that the history must contain, and of the property that is checked. */
  readonly about: string
  readonly family: CheckFamily
  /** The shared options that apply to this check. */
  readonly takes: readonly SharedOption[]
  /** The required type of the initial value, if there is one. */
  readonly initial?: 'number'
  readonly settings?: Readonly<Record<string, CheckSetting>>
}

export type SharedOption = 'consistency' | 'initial' | 'nilRead'

const initialAndNil = ['initial', 'nilRead'] as const

/** Defines the `keyed` option, which is shared by all checks that can split a history by key. */
export const keyed = {
  keyed: {
    type: 'boolean',
    about: 'whether values are [key value] pairs, as Jepsen writes independent objects; detected by default',
  },
} as const satisfies Readonly<Record<string, CheckSetting>>

/**
 * Every check, by the name that `checkHistory` and `dure check --model` use. It does not import the checkers,
 * so listing them is cheap.
 */
export const checks = {
  register: {
    about: 'read, write: linearizable',
    family: 'linearizability',
    takes: initialAndNil,
    settings: keyed,
  },
  'cas-register': {
    about: 'read, write, cas (compare and set): linearizable',
    family: 'linearizability',
    takes: initialAndNil,
    settings: keyed,
  },
  'multi-register': {
    about: 'transactions that read and write several registers: linearizable',
    family: 'linearizability',
    takes: initialAndNil,
    settings: keyed,
  },
  'key-value': {
    about: 'get, put, append of string values by key: linearizable',
    family: 'linearizability',
    takes: initialAndNil,
    settings: keyed,
  },
  lock: {
    about: 'acquire, release: mutual exclusion',
    family: 'linearizability',
    takes: [],
    settings: keyed,
  },
  'fenced-lock': {
    about: 'acquire, release with increasing fencing tokens: mutual exclusion',
    family: 'linearizability',
    takes: [],
    settings: keyed,
  },
  'linearizable-queue': {
    about: 'enqueue, dequeue in FIFO order: linearizable',
    family: 'linearizability',
    takes: [],
    settings: keyed,
  },
  'linearizable-set': {
    about: 'add, remove, read: linearizable',
    family: 'linearizability',
    takes: [],
    settings: keyed,
  },
  'linearizable-counter': {
    about: 'add, read: linearizable',
    family: 'linearizability',
    takes: ['initial'],
    settings: keyed,
  },
  'append-only-list': {
    about: 'append, read: linearizable',
    family: 'linearizability',
    takes: ['initial'],
    settings: keyed,
  },
  'list-append': {
    about: 'transactions that append to and read lists: the level given by --consistency',
    family: 'transactions',
    takes: ['consistency'],
  },
  'rw-register': {
    about: 'transactions that read and write unique values: the level given by --consistency',
    family: 'transactions',
    takes: ['consistency', 'initial'],
    settings: {
      initialState: {
        type: 'boolean',
        about: 'whether the initial value precedes all other versions; true by default',
      },
      writesFollowReads: {
        type: 'boolean',
        about: 'whether a transaction writes a later version of a key than it read; true by default',
      },
      sequentialKeys: { type: 'boolean', about: 'whether each individual key is sequentially consistent' },
      linearizableKeys: { type: 'boolean', about: 'whether each individual key is linearizable' },
    },
  },
  isolation: {
    about:
      'sessions of transactions in which each read identifies its write: the level given by --consistency',
    family: 'isolation',
    takes: ['consistency'],
  },
  bank: {
    about: 'transfer, read: the total of all accounts never changes',
    family: 'single',
    takes: [],
    settings: {
      total: { type: 'number', about: 'the total of all accounts' },
      negativeBalances: { type: 'boolean', about: 'whether an account may be overdrawn' },
    },
  },
  set: {
    about: 'add, read: the final read contains every acknowledged element',
    family: 'single',
    takes: [],
    settings: keyed,
  },
  'set-full': {
    about: 'add, read: no element is lost; all reads are checked, and stale ones are reported',
    family: 'single',
    takes: [],
    settings: { ...keyed, linearizable: { type: 'boolean', about: 'whether a stale read is an anomaly' } },
  },
  counter: {
    about: 'add, read: each read lies between the bounds set by acknowledged and attempted additions',
    family: 'single',
    takes: ['initial'],
    initial: 'number',
    settings: keyed,
  },
  queue: {
    about: 'enqueue, dequeue: every dequeued element was enqueued',
    family: 'single',
    takes: [],
    settings: keyed,
  },
  'total-queue': {
    about: 'enqueue, dequeue, drain: every enqueued element is dequeued exactly once',
    family: 'single',
    takes: [],
    settings: {
      ...keyed,
      drained: { type: 'boolean', about: 'whether the queue was empty at the end' },
      unansweredTake: {
        type: 'boolean',
        about: 'whether a dequeue with a lost response may have removed an element',
      },
    },
  },
  'unique-ids': {
    about: 'generate: no id is returned twice',
    family: 'single',
    takes: [],
  },
  'long-fork': {
    about: 'single-write and read-only transactions: all readers observe writes in the same order',
    family: 'single',
    takes: [],
    settings: { groupSize: { type: 'number', about: 'the number of keys in each read' } },
  },
  'causal-register': {
    about: 'read-init, write, read in sequence: each operation observes the previous one',
    family: 'single',
    takes: initialAndNil,
    initial: 'number',
    settings: keyed,
  },
  'causal-reverse': {
    about: 'write, read of all keys: a read that sees a write also sees all earlier writes',
    family: 'single',
    takes: [],
    settings: keyed,
  },
  'session-guarantees': {
    about: 'read, write: read your writes, monotonic reads and writes, writes follow reads',
    family: 'single',
    takes: initialAndNil,
    settings: keyed,
  },
  'predicate-g2': {
    about: 'insert: at most one of two mutually exclusive inserts commits',
    family: 'single',
    takes: [],
  },
  'fenced-mutual-exclusion': {
    about: 'acquire, use, release: a fencing token is rejected once a newer one has been used',
    family: 'single',
    takes: [],
    settings: {
      overlap: {
        type: ['allowed', 'forbidden'],
        about: 'whether two clients may hold the lock at the same time',
      },
    },
  },
  log: {
    about: 'send, poll, txn with offsets, as in Kafka: no record is lost, duplicated or reordered',
    family: 'single',
    takes: [],
    settings: {
      finalPolls: { type: 'boolean', about: 'whether every partition was polled to its end' },
      fromBeginning: {
        type: 'boolean',
        about: 'whether clients read partitions from their beginning; true by default',
      },
    },
  },
} as const satisfies Readonly<Record<string, CheckDescription>>

export type CheckName = keyof typeof checks

/** The names of the checks, in catalogue order. */
export const checkNames = Object.keys(checks) as readonly CheckName[]

export const describeCheck = (name: CheckName): CheckDescription => checks[name]
