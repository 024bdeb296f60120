import { describe, expect, test } from 'vitest'
import { open } from '../../../../src/app/open.ts'
import { recordingLogger } from '../../../../src/blocks/core/testing/recording-logger.ts'
import { postgres } from '../../../../src/engines/postgres/postgres.ts'
import { PostgresServer, requirePostgres } from '../../../support/servers/postgres-server.ts'

describe.runIf(requirePostgres())('a process that starts while PostgreSQL is down', () => {
  test('runs its jobs, sagas and events once the server is back', { timeout: 120_000 }, async () => {
    await using server = new PostgresServer()
    await server.start()
    await server.kill()
    await using dure = await open({ engine: postgres({ url: server.url }), logger: recordingLogger() })
    const handled = new Set<string>()
    const handle = (name: string) => () => void handled.add(name)
    const keyed = { key: () => 'alice', perKey: { concurrency: 1 } }
    const mails = dure.queue('mails', keyed)
    const order = dure.saga('order', (steps) => steps.step('pay', handle('saga')), keyed)
    const orders = dure.topic('orders')
    await Promise.all([mails.work(handle('job')), order.work(), orders.subscribe('bill', handle('event'))])

    await server.start()
    const call = { timeoutMs: 60_000 }
    await Promise.all([mails.add(1, call), order.start(1, { ...call, id: 'o1' }), orders.publish(1, call)])
    await expect.poll(() => [...handled].sort(), { timeout: 60_000 }).toEqual(['event', 'job', 'saga'])
  })
})
