import { open } from 'dure'
import * as postgres from 'dure/engines/postgres'
import { expect, test } from 'vitest'
import * as indexSource from '../../src/entries/index.ts'
import * as postgresSource from '../../src/entries/postgres.ts'

test("in a test, 'dure' and its sources are the same modules", () => {
  expect(open).toBe(indexSource.open)
  expect(postgres).toBe(postgresSource)
})
