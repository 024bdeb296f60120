import { randomUUID } from 'node:crypto'
import { shareOf } from '../../../src/cluster/wire/keyspace-access.ts'
import type { KeyShare } from '../../../src/cluster/wire/node-status.ts'

/** Enough keys to reach each of the four partitions of a keyspace. */
const KEYS = Array.from({ length: 16 }, (_, i) => `probe-${i}`)

async function shareThatWorks(
  responses: readonly Promise<Response>[],
  statuses: readonly number[],
): Promise<KeyShare> {
  const results = await Promise.allSettled(responses.map((pending) => pending.then(statusOf)))
  return shareOf(results, (result) => result.status === 'fulfilled' && statuses.includes(result.value))
}

async function statusOf(response: Response): Promise<number> {
  await response.arrayBuffer()
  return response.status
}

/** Sends writes, reads and eventual reads to one node. The writes are deletes of unused keys, which harm no data. */
export function callNode(address: string, keyspace: string): Promise<KeyShare[]> {
  const send = (method: string, options = '') =>
    shareThatWorks(
      KEYS.map((key) =>
        fetch(`http://${address}/v1/keys/${key}?keyspace=${keyspace}&timeout_ms=3000${options}`, { method }),
      ),
      method === 'GET' ? [200, 404] : [200, 204],
    )
  return Promise.all([send('DELETE'), send('GET'), send('GET', '&consistency=eventual')])
}

/** Uses each feature of the shop as a customer would. The keys are the labels of the shop's page. */
export async function callShop(url: string): Promise<Record<string, KeyShare>> {
  const put = (path: string, body: unknown) =>
    fetch(`${url}${path}`, {
      method: 'PUT',
      body: JSON.stringify(body),
      headers: { 'content-type': 'application/json' },
    })
  const lines = [{ sku: 'tea/green', count: 1 }]
  const calls = {
    Search: [fetch(`${url}/products`)],
    Carts: [put('/carts/tester', lines)],
    Reviews: [put(`/reviews/${randomUUID()}`, { sku: 'tea/green', text: 'good' })],
    'Sign-ups': KEYS.map((id) => put(`/customers/${id}`, { name: randomUUID(), email: `${id}@example.com` })),
    'New orders': [put(`/orders/${randomUUID()}`, { customer: 'tester', lines, city: 'KR/Seoul' })],
    Payments: [put(`/wallets/tester/deposits/${randomUUID()}`, { coins: 1 })],
  }
  const shares = Object.entries(calls).map(async ([name, sent]) => [
    name,
    await shareThatWorks(sent, [200, 202]),
  ])
  return Object.fromEntries(await Promise.all(shares))
}
