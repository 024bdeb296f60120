import { APPLIED, defineGuarantees } from '../../support/guarantee.ts'

/** Such an event is also appended to more rows than one commit can write. */
export const isLarge = (id: number): boolean => id % 7 === 0

/** The main row of the read model: the version that wrote it, and the events that it has applied. */
export interface Row {
  readonly version: number
  readonly ids: readonly number[]
  /** The distinct lists of large events that the handler found in the other rows, before the last event. */
  readonly found?: readonly string[]
}

export interface History {
  /** The events in the order of the log, including trimmed ones. */
  readonly log: { readonly stream: string; readonly id: number }[]
  readonly decided: number[]
  readonly states: Map<string, readonly number[]>
  /** The offsets at which a version may start. */
  readonly origins: Set<number>
  readonly reads: Row[]
  /** Whether a projection that first ran after a trim has gone live. Undefined if nothing was trimmed. */
  isLateOneLive?: boolean
}

export const guarantees = defineGuarantees<History>('projections', {
  *'the log has each decided event once'({ log, decided }) {
    const ids = log.map(({ id }) => id).sort((left, right) => left - right)
    if (decided.length > 0) yield APPLIED
    if (`${ids}` !== `${decided}`) yield `the log has ${ids}`
  },
  *'the state of a stream is the fold of its events'({ log, states }) {
    for (const [name, state] of states) {
      const ids = log.filter(({ stream }) => stream === name).map(({ id }) => id)
      if (ids.length > 0) yield APPLIED
      if (`${state}` !== `${ids}`) yield `${name} has ${state} instead of ${ids}`
    }
  },
  *'a read model is the fold of a prefix of the events'({ log, origins, reads }) {
    for (const { version, ids } of reads) {
      if (ids.length > 0) yield APPLIED
      if (![...origins].some((origin) => ids.every((id, at) => log[origin + at]?.id === id)))
        yield `version ${version} has ${ids}`
    }
  },
  *'a new projection of a trimmed log needs consent'({ isLateOneLive }) {
    if (isLateOneLive !== undefined) yield APPLIED
    if (isLateOneLive) yield 'it went live without allowTrimmed'
  },
  *'a large event is applied once to all its rows'({ reads }) {
    for (const { ids, found = [] } of reads) {
      const expected = `${ids.slice(0, -1).filter(isLarge)}`
      if (expected !== '') yield APPLIED
      if (found.join(' ') !== expected) yield `the rows have ${found.join(' and ')} instead of ${expected}`
    }
  },
  *'a read model never goes back'({ log, reads }) {
    const offsets = reads.map(({ ids }) => log.findIndex(({ id }) => id === ids.at(-1)))
    if (new Set(offsets).size > 1) yield APPLIED
    if (offsets.some((offset, at) => offset < (offsets[at - 1] ?? 0))) yield `it was at ${offsets}`
  },
})
