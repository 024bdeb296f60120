import type { Dure } from 'dure'
import { z } from 'zod'
import { accountEvents, Coins } from '../common/contract.ts'
import { bodyOf, idOf, newApp } from '../common/http.ts'
import type { Service } from '../common/service.ts'
import { KEEP_MS, SUBSCRIBE_OPTIONS } from '../common/settings.ts'
import { noWallet, Wallets } from './wallets.ts'

const Amount = z.object({ coins: Coins })

/** Has a wallet for each customer, and pays orders from it. */
export async function paymentService(dure: Dure): Promise<Service> {
  const wallets = new Wallets(dure)
  const app = newApp()

  app.get('/wallets/:customer', async (c) => {
    const customer = idOf(c, 'customer')
    const { value } = await wallets.balances.get(customer)
    if (value === undefined) throw noWallet(customer)
    return c.json({ balance: value.balance })
  })

  app.put('/wallets/:customer/deposits/:id', async (c) => {
    const { coins } = await bodyOf(c, Amount)
    return c.json({ balance: await wallets.deposit(idOf(c, 'customer'), idOf(c, 'id'), coins) })
  })

  app.put('/wallets/:customer/charges/:order', async (c) => {
    const { coins } = await bodyOf(c, Amount)
    return c.json({ balance: await wallets.charge(idOf(c, 'customer'), idOf(c, 'order'), coins) })
  })

  app.delete('/wallets/:customer/charges/:order', async (c) =>
    c.json({ balance: await wallets.refund(idOf(c, 'customer'), idOf(c, 'order')) }),
  )

  const followAccounts = () =>
    accountEvents(dure).subscribe(
      'wallets',
      async ({ data }) => {
        if (data.type === 'opened') await wallets.open(data.customer)
        if (data.type === 'erased') await wallets.erase(data.customer)
      },
      SUBSCRIBE_OPTIONS,
    )

  // The streams keep their events. This trims their common log, which keeps the demo small. A real shop would keep
  // the log, because a new version of the projection is built from it.
  const trimLog = () =>
    dure.schedule('shop-trim-wallet-log', { everyMs: 60_000 }, () =>
      wallets.streams.trim({ olderThanMs: KEEP_MS }),
    )

  return { app, workers: [followAccounts, () => wallets.balances.run(), trimLog] }
}
