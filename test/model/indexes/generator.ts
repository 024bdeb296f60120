import * as fc from 'fast-check'
import type { IndexDefinition } from '../../../src/blocks/keyspace/indexes/index-definition.ts'
import { type Drawn, HOUR_MS, options, record, sometimes, variant } from '../harness/draw.ts'
import type { Release } from '../harness/world.ts'

export interface Account {
  readonly email: string
  readonly plan: string
}

const ignoringCase = ({ email }: Account): string => email.toLowerCase()

export const setup = record({
  /** How the `changed` release redefines the index `email`. */
  change: options<IndexDefinition<Account, string>>({ by: [ignoringCase], unique: [false], version: [2] }, 5),
  addsIndex: fc.boolean(),
})

/** A worker, which may crash, or a process of one release, so that releases also meet without a deploy. */
const caller = fc.constantFrom<number | Release>('original', 'changed', 'faulty', 0, 1, 2)

const row = {
  key: fc.constantFrom('a', 'b', 'c', 'd'),
  email: fc.constantFrom('ann', 'Ann', 'bob', 'cy'),
  plan: fc.constantFrom('free', 'team'),
  ttlMs: sometimes(fc.constantFrom(1_000, HOUR_MS), 3),
}

const put = record({ ...row, caller, through: fc.constantFrom('put', 'commit', 'transact') })

export const operation = fc.oneof(
  variant(8, 'put', {
    puts: fc.uniqueArray(put, { minLength: 1, maxLength: 3, selector: ({ key }) => key }),
  }),
  variant(3, 'put without indexes', row),
  variant(2, 'delete', { caller, key: row.key }),
  variant(4, 'list', { caller }),
  variant(1, 'drop', {}),
)

export type Caller = Drawn<typeof caller>
export type Put = Drawn<typeof put>
export type Setup = Drawn<typeof setup>
export type Operation = Drawn<typeof operation>
