import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import express from 'express'
import { expect, onTestFinished, test } from 'vitest'
import { participant } from '../../src/entries/express.ts'
import { Dure, open, type Reserving, type Tx } from '../../src/entries/index.ts'
import { ReferenceModel } from '../../src/ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../src/ports/key-value/reference/reference-store.ts'
import { ProcessCluster } from '../../src/proof/clusters/processes/process-cluster.ts'
import { nodeTime } from '../../src/runtime/node/node-time.ts'
import { openRelease, previousRelease } from '../support/releases/release.ts'
import { eventually, waitMs } from '../support/waiting.ts'

test('the previous release and today complete reservations that the other left in flight, and each phase takes effect once', async () => {
  await using cluster = await ProcessCluster.start({ nodeCount: 1 })
  const released = await openRelease(previousRelease).load()
  // The participant has its own store, so that it coordinates nothing.
  const { clock, timer } = nodeTime
  await using stock = new Dure(
    new ReferenceStore(new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer })),
  )
  const ledger = stock.keyspace<string[]>('ledger')
  const record =
    (phase: string) =>
    async (tx: Tx, { item }: { item: string }) =>
      tx.put(ledger, item, [...((await tx.get(ledger, item)).value ?? []), phase])
  const blocked = new Set<string>()
  let isBlocking = true
  const app = express()
    .use(express.json(), (request, response, next) => {
      const { item } = request.body as { item: string }
      if (!isBlocking || item.endsWith('early') || request.get('dure-phase') === 'try') return next()
      blocked.add(item)
      response.sendStatus(503)
    })
    .use(participant(stock, { try: record('try'), confirm: record('confirm'), cancel: record('cancel') }))
  const server = createServer(app).listen(0, '127.0.0.1')
  onTestFinished(() => server.close().closeAllConnections())
  await once(server, 'listening')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`
  const options = { timeoutMs: waitMs }

  for (const [deploy, openFirst, openSecond] of [
    ['upgrade', released.open, open],
    ['rollback', open, released.open],
  ] as const) {
    isBlocking = true
    blocked.clear()
    const itemsOf = (decision: string) => ['early', 'late'].map((part) => `${deploy} ${decision} ${part}`)
    const hold = (decision: string) => async (parts: Reserving) => {
      await Promise.all(itemsOf(decision).map((item) => parts.try(url, { item })))
      if (decision === 'cancel') throw new Error('changed my mind')
    }
    const decisions = ['confirm', 'cancel']
    await using first = await openFirst({ connect: cluster.addresses })
    const calls = Promise.allSettled(
      decisions.map((each) => first.reserve(`${deploy} ${each}`, hold(each), options)),
    )
    await eventually(() => blocked.size).toEqual(2)
    await first.close()
    await calls

    isBlocking = false
    await using second = await openSecond({ connect: cluster.addresses })
    await second.reserve(`${deploy} confirm`, hold('confirm'), options)
    await expect(second.reserve(`${deploy} cancel`, hold('cancel'), options)).rejects.toThrow('was cancelled')
    for (const decision of decisions)
      for (const item of itemsOf(decision))
        expect((await ledger.get(item)).value, item).toEqual(['try', decision])
  }
})
