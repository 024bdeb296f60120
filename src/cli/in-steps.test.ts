import { expect, test, vi } from 'vitest'
import { Dure } from '../app/dure.ts'
import { DureError } from '../foundation/errors.ts'
import { ReferenceModel } from '../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../ports/key-value/reference/reference-store.ts'
import { runInProcess } from './testing/run-in-process.ts'

test('a command that an outage interrupts after its first commit says that a part may be done', async () => {
  const model = new ReferenceModel()
  await using dure = new Dure(new ReferenceStore(model))
  await dure.keyspace<string>('users', { indexes: { email: { by: (value) => value } } }).put('ann', 'a@b.c')
  const store = new ReferenceStore(model)
  const commit = store.commit.bind(store)
  const outage = new DureError(
    'unavailable',
    'no majority responded in time: nothing was changed; try again',
    {
      retryable: true,
    },
  )
  vi.spyOn(store, 'commit').mockImplementationOnce(commit).mockRejectedValue(outage)

  const args = ['--connect', '127.0.0.1:7001', 'index', 'drop', 'users', 'email', '--yes', '--json']
  const { code, stderr } = await runInProcess(args, { store: () => store })
  expect(code).toBe(3)
  expect(JSON.parse(stderr).error).toEqual({
    code: 'unavailable',
    outcome: 'unknown',
    retryable: true,
    message:
      'no majority responded in time. A part of the change may be done: repeat the command to finish it',
  })
})
