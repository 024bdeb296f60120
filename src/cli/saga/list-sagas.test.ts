import { expect, test } from 'vitest'
import { testDure } from '../../entries/testing.ts'
import { commandOn } from '../testing/command-on.ts'

test("the runs of Dure's own saga do not crowd out those of the application", async () => {
  await using dure = await testDure()
  for (const name of ['dure-reserve', 'order'])
    for (const id of ['a', 'b']) await dure.saga(name, () => 1).start(undefined, { id })
  const { stdout } = await commandOn(dure.store, ['saga', 'list', '--limit', '3'])
  expect(stdout.match(/^\S+\/\S+/gm)).toEqual(['order/a', 'order/b', 'dure-reserve/a'])
})
