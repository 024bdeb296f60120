/** The TypeScript side: it enqueues top-ups, spends from balances, and serves the HTTP API to the Python workers. */

import type { Dure } from 'dure'
import { adminApp } from 'dure/hono'
import { Hono } from 'hono'
import { bearerAuth } from 'hono/bearer-auth'

export function accountService(dure: Dure, workerToken: string) {
  const topUps = dure.queue<{ customer: string; amount: number }, { worker: string }>('top-ups')
  const credited = dure.topic<{ id: string; amount: number }>('credited')
  const balances = dure.keyspace<number>('balances')

  const app = new Hono()
  app.use(
    '/dure/*',
    bearerAuth({ token: workerToken }),
    // Workers read and write data. They cannot pause queues, or retry and discard jobs.
    adminApp(dure, { authorize: (_, { access }) => access === 'read' || access === 'write' }),
  )

  /** Delivers a purchase and debits it, under the lock that worker.py takes too. Returns the new balance. */
  const spend = (customer: string, amount: number, deliver: () => Promise<void>): Promise<number> =>
    dure.lock(`account/${customer}`, async (lock) => {
      const balance = await balances.get(customer)
      if (!balance.exists || balance.value < amount) throw new Error(`${customer} has less than $${amount}`)
      await deliver()
      await dure.transact((tx) => tx.put(balances, customer, balance.value - amount), { holding: lock })
      return balance.value - amount
    })

  return { app, topUps, credited, balances, spend }
}
