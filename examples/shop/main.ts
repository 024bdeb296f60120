/** A shop of three services that shows what happens when one of them is down: `npm run example:shop`. */
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { kafka } from '../../src/entries/kafka.ts' // 'dure/engines/kafka'
import { testCluster, testPostgres } from '../../src/entries/testing.ts' // 'dure/testing'
import { runDure, ServiceProcess } from './processes.ts'
import { startKafka } from './start-kafka.ts'
import { flagsOf, openAt } from './store.ts'

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    /** Stores the topics in Kafka: at the addresses that follow, or in a temporary broker. */
    kafka: { type: 'boolean', default: false },
    /** Stores everything else in a temporary PostgreSQL server instead of a cluster. */
    postgres: { type: 'boolean', default: false },
    /** Leaves the shop open at the end, until Ctrl-C. */
    stay: { type: 'boolean', default: false },
    /** Stops the payment service with SIGTERM. It then hands over its events, so its successor does not have to wait. */
    signal: { type: 'string', default: 'SIGKILL' },
  },
})

const say = (text = '') => console.log(text)

say('A shop of three services: user, order and payment. Each is a process with its own data.')
say('They never call each other. Each publishes events, and subscribes to the topics that it needs.')

await using store = values.postgres ? await testPostgres() : await testCluster({ nodes: 1 })
const connect = 'urls' in store ? store.urls : store.addresses
await using broker = values.kafka && positionals.length === 0 ? await startKafka() : undefined
const brokers = broker === undefined ? positionals : [broker.address]
if (values.kafka) say(`Their topics are in Kafka at ${brokers}. All other data is in Dure.`)
const withKafka = brokers.flatMap((address) => ['--kafka', address])
const serviceOf = (name: string) => new ServiceProcess(name, connect, undefined, withKafka)
await using user = serviceOf('user')
await using order = serviceOf('order')
await using payment = serviceOf('payment')
await Promise.all([user, order, payment].map((service) => service.start()))

/** The flag that `dure topic` needs to find the events. Dead letters are always in the store. */
const kafkaFlags = values.kafka ? ['--kafka', brokers.join(',')] : []

/** Prints a command and its output. */
async function show(...args: readonly string[]): Promise<void> {
  const places = args[0] === 'topic' ? kafkaFlags : []
  say(`\n   $ npx dure ${[...args, ...places].join(' ')}`)
  const printed = await runDure([...args, ...places, ...flagsOf(connect)])
  say(printed.trimEnd().replaceAll(/^/gm, '   '))
}

/** Polls until the response is the expected one, and returns how long that took. */
async function until<Answer>(
  ask: () => Promise<Answer>,
  isRight: (answer: Answer) => boolean,
): Promise<string> {
  const startedAt = performance.now()
  while (!isRight(await ask())) {
    if (performance.now() - startedAt > 30_000) throw new Error(`nothing changed for 30 seconds: ${ask}`)
    await sleep(5)
  }
  return since(startedAt)
}

function since(startedAt: number): string {
  const ms = performance.now() - startedAt
  return ms < 1_000 ? `${Math.ceil(ms)} ms` : `${(ms / 1_000).toFixed(1)} s`
}

const place = (id: string, customer: string, item: string, price: number) =>
  order.ask('PUT', `/orders/${id}`, { customer, item, price })
const untilPaid = (id: string) =>
  until(
    () => order.ask<{ state: string }>('GET', `/orders/${id}`),
    ({ state }) => state === 'paid',
  )
const balanceOf = async (customer: string) =>
  (await payment.ask<{ balance: number }>('GET', `/wallets/${customer}`)).balance

say('\n1. Alice signs up, which gives her 100 coins, and orders tea for 12.')
await user.ask('PUT', '/customers/alice')
await place('tea', 'alice', 'tea', 12)
say(
  `   The order was placed, and paid ${await untilPaid('tea')} later. Alice has ${await balanceOf('alice')} coins.`,
)

say('\n2. The payment service crashes. Alice still orders a pot for 30.')
await payment.end(values.signal as NodeJS.Signals)
let startedAt = performance.now()
await place('pot', 'alice', 'pot', 30)
say(
  `   The order service accepted it in ${since(startedAt)}. The event waits for the consumer group "payment":`,
)
await show('topic', 'list')

say('\n3. Meanwhile Alice writes a post. It is stored at once, and its search index catches up.')
startedAt = performance.now()
await user.ask('PUT', '/posts/p-1', { customer: 'alice', text: 'Green tea needs no sugar' })
say(`   Accepted in ${since(startedAt)}.`)
const foundAfter = await until(
  () => user.ask<string[]>('GET', '/search/sugar'),
  (found) => found.includes('p-1'),
)
say(`   A search for "sugar" found it ${foundAfter} later.`)

say('\n4. The payment service is started again.')
if (values.signal === 'SIGKILL') {
  say('   The crashed process remains a member of the group until it has been silent for 10 seconds.')
}
await payment.start()
say(
  `   The pot was paid after ${await untilPaid('pot')}, exactly once: Alice has ${await balanceOf('alice')} coins.`,
)

say(
  '\n5. Bob orders a cup for 8, but he has never signed up. Payment fails twice, and the event is dead-lettered.',
)
await place('cup', 'bob', 'cup', 8)
await using dure = await openAt(connect, values.kafka ? { events: kafka({ brokers }) } : {})
const groups = () => dure.topic('orders').groups()
await until(groups, (found) => found.some(({ name, deadLetters }) => name === 'payment' && deadLetters === 1))
await show('dead-letter', 'list', 'payment')
say('\n   Bob signs up, and the dead letter is replayed.')
await user.ask('PUT', '/customers/bob')
await until(
  () => balanceOf('bob').catch(() => 0),
  (balance) => balance > 0,
)
await show('dead-letter', 'replay', 'payment')
say(`   The cup was paid ${await untilPaid('cup')} later. Bob has ${await balanceOf('bob')} coins.`)

say('\n6. A new query: what has Alice ordered? Two processes of a query service are started.')
await using history = serviceOf('history')
await using moreHistory = serviceOf('history')
await Promise.all([history.start(), moreHistory.start()])
for (const [i, each] of [history, moreHistory].entries()) {
  const items = () => each.ask<string[]>('GET', '/customers/alice/items').catch(() => [])
  await until(items, (found) => found.length === 2)
  say(`   Process ${i + 1} answers: ${(await items()).join(', ')}.`)
}
say('   They built a projection from past events. The order service was neither called nor changed.')

say('\nThe code is in examples/shop, and its README explains it.')
if (values.stay) {
  say(`\nThe shop stays open until Ctrl-C. In a second terminal:`)
  say(`   npx dure topic list ${[...kafkaFlags, ...flagsOf(connect)].join(' ')}`)
  say(`   npx dure topic read orders ${[...kafkaFlags, ...flagsOf(connect)].join(' ')}`)
  say(`   curl ${order.url}/orders/pot`)
  await once(process, 'SIGINT')
} else say('To explore it: npm run example:shop -- --stay')
