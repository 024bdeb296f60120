import type { ListedEntry } from '../../../src/blocks/keyspace/list-options.ts'
import { APPLIED, defineGuarantees } from '../../support/guarantee.ts'
import type { Account } from './generator.ts'

export type Row = ListedEntry<Account>

/** What one release declares. */
export interface Code {
  readonly plans: readonly string[]
  readonly email: {
    readonly by: (account: Account, key: string) => string | undefined
    readonly unique: boolean
    readonly version: number
  }
}

export interface Call {
  readonly code: Code
  readonly outcome: 'done' | 'crashed' | 'not-unique' | 'unsupported'
  readonly put?: { readonly key: string; readonly value: Account }
  readonly listed?: readonly Row[]
}

/** A call, with scans of the keyspace before and after it. */
export interface Observation extends Call {
  readonly before: readonly Row[]
  readonly after: readonly Row[]
  readonly storedVersion: number
}

const canRead = ({ plans }: Code, { value }: Row): boolean => plans.includes(value.plan)

const includes = (rows: readonly Row[], row: Row): boolean =>
  rows.some(({ key, version }) => key === row.key && version === row.version)

const holders = ({ email: { by } }: Code, account: Account, rows: readonly Row[]): Row[] =>
  rows.filter(({ key, value }) => by(value, key) === by(account, key))

export const guarantees = defineGuarantees<readonly Observation[]>('indexes', {
  *'no put takes the unique value of another row'(history) {
    for (const { code, outcome, put, before, after } of history) {
      if (put === undefined || !code.email.unique) continue
      if (holders(code, put.value, before).some(({ key }) => key === put.key)) continue
      if (outcome === 'not-unique' && holders(code, put.value, before).length > 0) yield APPLIED
      if (outcome !== 'done') continue
      const written = after.find(({ key }) => key === put.key)
      for (const { key, version } of holders(code, put.value, after))
        if (written !== undefined && version < written.version)
          yield `${put.key} took ${put.value.email} from ${key}`
    }
  },

  *'a free value is accepted'(history) {
    for (const { code, outcome, put, before, after } of history) {
      if (put === undefined || (outcome !== 'not-unique' && outcome !== 'done')) continue
      const others = [...before, ...after].filter(({ key }) => key !== put.key)
      // A row that the caller cannot read may still hold its previous value.
      if (!others.every((row) => canRead(code, row)) || holders(code, put.value, others).length > 0) continue
      if (code.email.unique) yield APPLIED
      if (outcome === 'not-unique') yield `${put.key} was refused ${put.value.email}`
    }
  },

  *'a refused put changes nothing'(history) {
    for (const { outcome, put, before, after } of history) {
      if (outcome === 'done' || outcome === 'crashed') continue
      if (put !== undefined) yield APPLIED
      for (const row of after)
        if (row.key === put?.key && !includes(before, row)) yield `${row.key} was written`
    }
  },

  *'only an outdated release is refused'(history) {
    for (const { code, outcome, storedVersion } of history) {
      if (outcome !== 'unsupported') continue
      yield APPLIED
      if (code.email.version >= storedVersion) yield `version ${code.email.version} was refused`
    }
  },

  *'an index lists exactly the rows that the caller can read'(history) {
    for (const { code, listed, before, after } of history) {
      if (listed === undefined) continue
      for (const row of after) {
        const count = listed.filter(({ key }) => key === row.key).length
        yield APPLIED
        if (count !== Number(canRead(code, row))) yield `${row.key} was listed ${count} times`
      }
      for (const row of listed) if (!includes(before, row)) yield `${row.key} was listed, but is not stored`
    }
  },
})
