import type { Hono } from 'hono'
import { z } from 'zod'
import type { Bank, Transfer } from './bank.ts'
import { bodyOf, name, newApp } from './http.ts'

/** Bounded, so that sums stay exact. */
const money = z.int().nonnegative().max(1_000_000_000_000)
const accountBody = z.strictObject({ balance: money })
const transferBody = z
  .strictObject({ id: z.string().min(1).max(100), from: name, to: name, amount: money.positive() })
  .refine(({ from, to }) => from !== to, 'from and to are the same account')

/** The bank over HTTP. */
export function bankService(bank: Bank): Hono {
  const app = newApp()

  app.put('/accounts/:name', async (context) => {
    const { balance } = await bodyOf(context, accountBody)
    return context.json(await bank.openAccount(name.parse(context.req.param('name')), balance))
  })

  app.get('/accounts/:name', async (context) => {
    const balance = await bank.balanceOf(context.req.param('name'))
    return balance === undefined
      ? context.json({ error: 'there is no such account' }, 404)
      : context.json({ balance })
  })

  app.get('/accounts', async (context) => {
    const balances = await bank.balances()
    const total = [...balances.values()].reduce((sum, balance) => sum + balance, 0)
    return context.json({ total, balances: Object.fromEntries(balances) })
  })

  app.post('/transfers', async (context) => {
    const transfer = await bodyOf(context, transferBody)
    const receipt = await bank.transfer(transfer)
    if (!isSame(receipt, transfer))
      return context.json({ error: 'this id belongs to another transfer', receipt }, 422)
    return context.json(receipt, receipt.refused === undefined ? 200 : 409)
  })

  return app
}

const isSame = (receipt: Transfer, asked: Transfer): boolean =>
  receipt.from === asked.from && receipt.to === asked.to && receipt.amount === asked.amount
