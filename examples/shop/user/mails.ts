import type { Dure, Queue } from 'dure'
import { type OrderEvent, orderEvents } from '../common/contract.ts'
import { Refusal } from '../common/refusal.ts'
import type { Service } from '../common/service.ts'
import { KEEP_MS, SUBSCRIBE_OPTIONS } from '../common/settings.ts'
import type { Customers } from './customers.ts'
import { MailProvider } from './mail-provider.ts'

/** The workers that tell customers how their orders have ended. A mail is sent at least once. */
export function mailWorkers(dure: Dure, customers: Customers): Service['workers'] {
  const provider = new MailProvider()
  const mails: Queue<OrderEvent, string> = dure.queue('shop-mails', { keepMs: KEEP_MS })

  const enqueue = () =>
    orderEvents(dure).subscribe(
      'mails',
      (event) =>
        dure.transact((tx) => {
          tx.add(mails, event.data)
          tx.confirm(event)
        }),
      SUBSCRIBE_OPTIONS,
    )

  const send = () =>
    mails.work(
      async ({ data }) => {
        // Any replica can supply the address, but only a strong read proves that there is none.
        const customer =
          (await customers.get(data.customer, 'eventual')) ?? (await customers.get(data.customer))
        if (customer === undefined) return 'not sent, because the account is closed'
        await provider.send({ to: customer.email, subject: `Your order ${data.order} was ${data.type}` })
        return 'sent'
      },
      {
        concurrency: 8,
        // A retry cannot help an address that bounces. Its dead letter can be replayed once the address is corrected.
        onError: (error) => (error instanceof Refusal ? 'dead-letter' : 'retry'),
      },
    )

  const discardOldDeadLetters = () =>
    dure.schedule('shop-discard-bounces', { everyMs: 60_000 }, () =>
      mails.discardDeadLetters({ olderThanMs: KEEP_MS }),
    )

  return [enqueue, send, discardOldDeadLetters]
}
