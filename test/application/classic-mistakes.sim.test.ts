/** Small applications. `crashTest` must detect the mistake in each, and pass its corrected twin. */

import assert from 'node:assert/strict'
import { describe, expect, test } from 'vitest'
import { undoAlways } from '../../src/blocks/saga/testing/undo-always.ts'
import { type CrashTest, crashTest, type TestDure } from '../../src/entries/testing.ts'

const DAY = 86_400_000

/** Another service, such as a bank or a mail provider. It ignores a repeat of an idempotency key. */
class Provider {
  readonly calls: string[] = []
  readonly #keys = new Set<string>()

  call(what: string, idempotencyKey?: string): void {
    if (idempotencyKey !== undefined && this.#keys.has(idempotencyKey)) return
    if (idempotencyKey !== undefined) this.#keys.add(idempotencyKey)
    this.calls.push(what)
  }
}

/** `fault` is how the failure starts, which also shows that the mistake passes without faults. */
function mistake(
  name: string,
  fault: string,
  scenario: (isFixed: boolean) => Omit<CrashTest<Provider, unknown>, 'setup'>,
): void {
  const run = (isFixed: boolean) =>
    crashTest({ realWaitMs: DAY, setup: () => new Provider(), ...scenario(isFixed) })
  describe(name, () => {
    test('is detected', async () => {
      const outcome = await run(false).then(
        () => 'it passed',
        (error: Error) => error.message,
      )
      expect(outcome.slice(0, fault.length), outcome).toBe(fault)
    })
    test('passes once it is corrected', async () => {
      expect((await run(true)).runs).toBeGreaterThan(8)
    })
  })
}

mistake('a charge without an idempotency key', 'crash after the handler of charges ran', (isFixed) => ({
  app: (dure, bank) => dure.queue('charges').work((job) => bank.call('charge', isFixed ? job.id : undefined)),
  run: (dure) => dure.queue('charges').add({ cents: 500 }),
  check: (_dure, bank) => assert.deepEqual(bank.calls, ['charge']),
}))

mistake('an idempotency key that is generated in each attempt', 'crash after step "pay" ran', (isFixed) => {
  const checkout = (dure: TestDure, bank: Provider) =>
    dure.saga('checkout', (steps) =>
      steps.step('pay', ({ key }) => bank.call('charge', isFixed ? key : crypto.randomUUID())),
    )
  return {
    app: (dure, bank) => checkout(dure, bank).work(),
    run: (dure, bank) => checkout(dure, bank).start({}, { id: 'o-1' }),
    check: (_dure, bank) => assert.deepEqual(bank.calls, ['charge']),
  }
})

mistake('a side effect outside a step', 'crash after step "create" ran', (isFixed) => {
  const signUp = (dure: TestDure, mailer: Provider) =>
    dure.saga('sign-up', async (steps) => {
      if (isFixed) await steps.step('greet', ({ key }) => mailer.call('welcome', key))
      else mailer.call('welcome')
      await steps.step('create', () => 'account')
    })
  return {
    app: (dure, mailer) => signUp(dure, mailer).work(),
    run: (dure, mailer) => signUp(dure, mailer).start({}, { id: 'alice' }),
    check: (_dure, mailer) => assert.deepEqual(mailer.calls, ['welcome']),
  }
})

mistake('a clock that is read outside a step', 'crash after step "invoice" ran', (isFixed) => {
  const billing = (dure: TestDure, ledger: Provider) =>
    dure.saga('billing', async (steps) => {
      const number = isFixed ? await steps.step('number', () => Date.now()) : Date.now()
      await steps.step('invoice', () => ledger.call('invoice', `invoice-${number}`))
    })
  return {
    app: (dure, ledger) => billing(dure, ledger).work(),
    run: (dure, ledger) => billing(dure, ledger).start({}, { id: 'o-1' }),
    check: (_dure, ledger) => assert.deepEqual(ledger.calls, ['invoice']),
  }
})

mistake('a write without tx.confirm', 'crash after the commit that writes balances/alice', (isFixed) => ({
  app: (dure) =>
    dure.topic<number>('deposits').subscribe('ledger', (event) =>
      dure.transact(async (tx) => {
        const balances = dure.keyspace<number>('balances')
        tx.put(balances, 'alice', ((await tx.get(balances, 'alice')).value ?? 0) + event.data)
        if (isFixed) tx.confirm(event)
      }),
    ),
  run: (dure) => dure.topic('deposits').publish(100),
  check: async (dure) => assert.equal((await dure.keyspace('balances').get('alice')).value, 100),
}))

mistake(
  'a dual write of a row and its event',
  'crash after the commit that writes orders/o-1',
  (isFixed) => ({
    app: (dure) =>
      dure.queue<string>('checkouts').work(async ({ data: id }) => {
        const [orders, placed] = [dure.keyspace('orders'), dure.topic('placed')]
        if (isFixed) {
          return dure.transact(async (tx) => {
            if ((await tx.get(orders, id)).exists) return
            tx.put(orders, id, 'placed')
            tx.publish(placed, id)
          })
        }
        if ((await orders.get(id)).exists) return
        await orders.put(id, 'placed')
        await placed.publish(id)
      }),
    run: (dure) => dure.queue('checkouts').add('o-1'),
    check: async (dure) => assert.deepEqual(await dure.published(dure.topic('placed')), ['o-1']),
  }),
)

mistake(
  'a row that says "sent" before the mail is sent',
  'crash after the commit that writes sent/',
  (isFixed) => ({
    app: (dure, mailer) =>
      dure.queue<string>('receipts').work(async ({ data: id }) => {
        const sent = dure.keyspace('sent')
        if ((await sent.get(id)).exists) return
        if (isFixed) mailer.call('receipt', id)
        await sent.put(id, true)
        if (!isFixed) mailer.call('receipt', id)
      }),
    run: (dure) => dure.queue('receipts').add('o-1'),
    check: (_dure, mailer) => assert.deepEqual(mailer.calls, ['receipt']),
  }),
)

mistake('a compensation that assumes its step happened', 'crash before the commit that', (isFixed) => {
  const order = (dure: TestDure) => {
    const [stock, holds] = [dure.keyspace<number>('stock'), dure.keyspace<boolean>('holds')]
    const hold = (isHeld: boolean) =>
      dure.transact(async (tx) => {
        const wasHeld = (await tx.get(holds, 'o-1')).value
        // A release is final, so that a late attempt of the step cannot take the item again.
        if (wasHeld === false || wasHeld === isHeld) return
        if (isHeld || wasHeld || !isFixed)
          tx.put(stock, 'lamp', (await tx.get(stock, 'lamp')).value! + (isHeld ? -1 : 1))
        tx.put(holds, 'o-1', isHeld)
      })
    return dure.saga(
      'order',
      async (steps, { offerEndsAtMs }: { offerEndsAtMs: number }) => {
        const take = () => (Date.now() < offerEndsAtMs ? hold(true) : Promise.reject(new Error('too late')))
        // The compensation also runs for a step that has failed, because an attempt may have had an effect.
        await steps.step('hold', take, { undo: () => hold(false), attempts: 1 })
        await steps.step('pay', () => Promise.reject(new Error('declined')), { attempts: 1 })
      },
      undoAlways,
    )
  }
  return {
    app: (dure) => order(dure).work(),
    run: async (dure) => {
      await dure.keyspace('stock').put('lamp', 10)
      await order(dure).start({ offerEndsAtMs: Date.now() + 500 }, { id: 'o-1' })
    },
    check: async (dure) => assert.equal((await dure.keyspace('stock').get('lamp')).value, 10),
  }
})

mistake('an unfenced lock', 'pause past the lease before the commit that writes lists/', (isFixed) => ({
  app: (dure) =>
    dure.queue<string>('invitations').work(({ data: guest }) =>
      dure.lock('guests', async (lock) => {
        const lists = dure.keyspace<string[]>('lists')
        const guests = new Set((await lists.get('guests')).value).add(guest)
        await dure.transact((tx) => tx.put(lists, 'guests', [...guests]), isFixed ? { holding: lock } : {})
      }),
    ),
  run: (dure) => dure.queue('invitations').addMany(['alice', 'bob']),
  check: async (dure) =>
    assert.deepEqual((await dure.keyspace<string[]>('lists').get('guests')).value?.sort(), ['alice', 'bob']),
}))

mistake(
  'a schedule that enqueues without an idempotency key',
  'crash after the commit that enqueues',
  (isFixed) => ({
    app: (dure) =>
      dure.schedule('invoices', { cron: '0 9 * * *' }, async () => {
        const day = new Date().toISOString().slice(0, 10)
        await dure.queue('invoices').add(day, isFixed ? { idempotencyKey: day } : {})
      }),
    run: (dure) => dure.advance(DAY),
    check: async (dure) => assert.deepEqual(await dure.enqueued(dure.queue('invoices')), ['2030-01-01']),
  }),
)
