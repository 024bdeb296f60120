import type { CompletedAudit } from '../audit/audit.ts'

/** The sentences of the tour. Each step says what is about to happen, what was seen, and why. */
export const en = {
  introduction: [
    'This tour uses a tea shop of four services: user, catalogue, order and payment. Each service is a',
    'process with its own data. Alice places four orders, and the payment service is killed on the way.',
  ],
  labels: { seen: 'Seen:', why: 'Why: ' },
  firstOrder: {
    title: (gift: number) => `Alice signs up, which gives her ${gift} coins, and orders green tea.`,
    seen: (total: number, balance: number) =>
      `The order is shipped for ${total} coins. Alice has ${balance} coins.`,
    why: [
      'An order is a saga of three steps: reserve the stock, charge the wallet, and book the',
      'carrier. Each step commits on its own, and all three have succeeded.',
    ],
  },
  outage: {
    title: 'The payment service is killed. Alice still orders a teapot.',
    seen: 'The order is accepted, and stays open.',
    why: [
      'The order and its saga are stored in one commit, which does not need the payment',
      'service. The saga retries the charge until that service is back.',
    ],
  },
  review: {
    title: 'While the payment service is down, Alice writes a review, and searches for it.',
    seen: (query: string, text: string) => `A search for "${query}" finds "${text}".`,
    why: [
      'Reviews belong to the user service, so the outage does not reach them. The search index',
      'follows a moment after the write: it is eventually consistent.',
    ],
  },
  recovery: {
    title: 'The payment service is started again.',
    seen: (total: number, balance: number) =>
      `The teapot is shipped, and charged once: ${total} coins. Alice has ${balance} coins.`,
    why: [
      'A retry of the saga has reached the new process. The charge is idempotent: the wallet',
      "remembers the order's id, so a repeated charge would change nothing.",
    ],
  },
  soldOut: {
    title: 'Alice orders a cup and three moon jars, but the shelf holds only two jars.',
    seen: (balance: number) => `The whole order is cancelled as sold out. Alice still has ${balance} coins.`,
    why: [
      'The first step uses try-confirm-cancel. It holds each item, and then confirms all holds',
      'or none. The jars could not be held, so the hold on the cup was cancelled.',
    ],
  },
  refund: {
    title: 'Alice sends tea to Tromsø, where the carrier does not go.',
    seen: (balance: number) => `The order is cancelled as undeliverable. Alice again has ${balance} coins.`,
    why: [
      'The last step was refused after she had paid. The saga then ran the compensations of',
      'the earlier steps: it refunded the charge, and returned the tea to the stock.',
    ],
  },
  audit: {
    title: 'The audit compares the records of the order, payment and catalogue services.',
    seen: ({ orders, money, stock, states }: CompletedAudit) => [
      `The books balance. ${states.shipped} orders are shipped, and ${states.cancelled} are cancelled.`,
      `The shop has accepted ${orders.expected} orders, and ${orders.found} of them are stored.`,
      `The orders cost ${money.expected} coins, and the wallets have paid ${money.found}.`,
      `The orders contain ${stock.expected} sold items, and ${stock.found} have left the stock.`,
    ],
    why: ['Every saga has either completed all of its steps, or compensated those that it had done.'],
  },
  farewell: 'The code is in examples/shop. To use its page and break it yourself, run npm start.',
}

export type Text = typeof en
