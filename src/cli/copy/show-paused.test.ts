import { expect, test } from 'vitest'
import { resumables } from './show-paused.ts'

test.for([
  ['./data', undefined, 'dure outbox resume --directory ./data'],
  ['postgres://db/shop', 'dure', 'dure outbox resume --postgres postgres://db/shop'],
  [
    'postgres://db/shop',
    'jobs',
    'DURE_POSTGRES_SCHEMA=jobs dure outbox resume --postgres postgres://db/shop',
  ],
] as const)('the command that resumes the outbox selects %s with the schema %s', ([into, schema, resume]) => {
  expect(resumables({ links: [], outbox: true, twoPhase: false }, into, schema)).toMatchObject([{ resume }])
})
