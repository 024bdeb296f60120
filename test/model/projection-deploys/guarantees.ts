import { APPLIED, defineGuarantees } from '../../support/guarantee.ts'

/** The row of the read model: the version that wrote it, and the payments that it has applied. */
export interface Row {
  readonly version: number
  readonly amounts: readonly number[]
}

export interface Read {
  /** The version that the reader declares. */
  readonly declared: number
  readonly row: Row | undefined
  readonly hasWarned: boolean
  /** After `upTo('end')`, the number of payments that were committed before that call. */
  readonly awaited?: number | undefined
}

export interface History {
  readonly reads: Read[]
  /** The calls of `upTo('end')`, and the workers whose code could have applied every event. */
  readonly waits: { readonly hasTimedOut: boolean; readonly ableWorkers: readonly string[] }[]
  /** The lag in the metrics, and the true lag before and after the scrape. */
  readonly scrapes: { readonly reported: number | undefined; readonly most: number; readonly least: number }[]
  /** The payments of a stream, and what a release of the documented deploy read or threw. */
  readonly states: { readonly paid: readonly number[]; readonly found: unknown }[]
}

export const guarantees = defineGuarantees<History>('projection-deploys', {
  *'no event is skipped or repeated, in either format'({ reads }) {
    for (const { row } of reads) {
      if (row !== undefined) yield APPLIED
      if (row?.amounts.some((amount, at) => amount !== at + 1))
        yield `version ${row.version} has ${row.amounts}`
    }
  },
  *'after upTo(end), a read has every earlier event and no older version'({ reads }) {
    for (const { declared, row, awaited = 0 } of reads) {
      if (awaited === 0) continue
      yield APPLIED
      if (!(row && row.amounts.length >= awaited && row.version >= declared))
        yield `version ${declared} read ${JSON.stringify(row)} after ${awaited} events`
    }
  },
  *'new code never reads the rows of an older version'({ reads }) {
    for (const { declared, row } of reads) {
      if (declared > 1) yield APPLIED
      if (row !== undefined && row.version < declared)
        yield `version ${declared} read the row of version ${row.version}`
    }
  },
  *'a read of a newer version warns'({ reads }) {
    for (const { declared, row, hasWarned } of reads) {
      if (row === undefined || row.version <= declared) continue
      yield APPLIED
      if (!hasWarned) yield `version ${declared} read the row of version ${row.version}`
    }
  },
  *'a projection keeps up while a process can read its events'({ waits }) {
    for (const { hasTimedOut, ableWorkers } of waits) {
      if (ableWorkers.length === 0) continue
      yield APPLIED
      if (hasTimedOut) yield `it stood still beside ${ableWorkers.join(' and ')}`
    }
  },
  *'the metrics show the lag of the live version'({ scrapes }) {
    for (const { reported = Number.NaN, most, least } of scrapes) {
      if (least > 0) yield APPLIED
      if (!(reported >= least && reported <= most)) yield `they show ${reported} instead of ${least}`
    }
  },
  *'both steps of the deploy read every stream, also after a rollback'({ states }) {
    for (const { paid, found } of states) {
      if (paid.length > 0) yield APPLIED
      if (`${found}` !== `${paid}`) yield `${paid} was read as ${found}`
    }
  },
})
