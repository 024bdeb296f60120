import { expect, test } from 'vitest'
import { testDure } from '../../../entries/testing.ts'
import { createApplication } from '../../http/application.ts'
import { createLog } from '../../log/log.ts'
import type { RouteDependencies } from '../dependencies.ts'

test.for(['PUT', 'POST'])(
  '%s of a key cannot break a unique index, unless it allows that',
  async (method) => {
    await using dure = await testDure()
    const by = (email: string) => email
    await dure.keyspace<string>('users', { indexes: { email: { by, unique: true } } }).put('ann', 'a@b.c')
    await dure.keyspace<string>('guests', { indexes: { email: { by } } }).put('ann', 'a@b.c')
    const dependencies = { store: dure.store, log: createLog({ write: () => {} }) }
    const application = createApplication(dependencies as unknown as RouteDependencies)
    const statusOf = async (query: string): Promise<number> => {
      const url = `/v1/keys/bob?${query}`
      const incoming = { url, complete: true }
      return (await application.request(url, { method, body: '"a@b.c"' }, { incoming })).status
    }
    expect(await statusOf('keyspace=users')).toBe(400)
    // The console's editor shows this message.
    const url = '/v1/keys/bob?keyspace=users'
    const refusal = await application.request(
      url,
      { method, body: '1' },
      { incoming: { url, complete: true } },
    )
    expect(await refusal.text()).toContain('dure put --allow-duplicates')
    expect(await Array.fromAsync(dure.keyspace('users').list())).toHaveLength(1)
    expect(await statusOf('keyspace=users&allow_duplicates=true')).toBe(200)
    expect(await statusOf('keyspace=guests')).toBe(200)
  },
)
