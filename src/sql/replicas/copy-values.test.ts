import { expect, test } from 'vitest'
import { copyValues } from './copy-values.ts'

test('dates and bytes keep the values that they had during the call, also in a bulk insert', () => {
  const create = () => [new Date(1), Buffer.of(1), Uint8Array.of(1)] as const
  const row = create()
  const copy = copyValues({ values: [[row]] })
  row[0].setTime(2)
  row[1].fill(2)
  row[2].fill(2)
  expect(copy).toEqual({ values: [[create()]] })
})
