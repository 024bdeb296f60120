import type { Product } from './catalogue.ts'

const counted = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? '' : 's'}`
const list = (items: readonly string[]): string => new Intl.ListFormat('en-GB').format(items)

export type Text = typeof en

export const en = {
  introduction:
    'This example runs a shop on SQL servers. Parts 1 to 4 replicate its database, parts 5 and 6 shard its orders, and parts 7 to 9 shard its products. Every result is measured in this run.',
  servers: {
    postgres:
      'Three PostgreSQL servers are starting: a primary, which accepts writes, and two replicas, which copy them. The replicas are set to lag by 20 ms, as if they were in another data center.',
    mariadb:
      'Three MariaDB servers are starting: a primary, which accepts writes, and two replicas, which copy them.',
    mysql:
      'The example uses your MySQL servers. The first is the primary, which accepts writes, and any others are replicas, which copy them. It creates databases named dure_example_…, and drops them at the end.',
  },
  labels: { plan: 'Plan', result: 'Result', why: 'Why', after: 'Then', servers: 'Status' },
  allFound: (customers: number) => `All ${customers} customers saw the order that they had just placed.`,
  notFound: (missing: number, customers: number) =>
    `${missing} of ${customers} customers did not see the order that they had just placed.`,
  noReplica:
    'No replica was given, so the primary served the reads, and none could be stale. Pass the URL of a replica as well to see the effect of lag.',
  skipped: 'This part is skipped, because it would have to stop one of your servers.',
  unexpected: 'This run did not show the expected effect, so no conclusion follows from it.',
  status: {
    command: 'The command "dure database status" asks each server for its current role:',
    legend:
      'POSITION is how far the server is in the log of writes. On PostgreSQL, the number after "on" is the timeline, which rises with each failover. BEHIND is the lag of a replica. READS counts only the reads of this command.',
  },
  parts: {
    lag: {
      title: 'Replication lag: can customers see their own orders?',
      plan: (customers: number) =>
        `${customers} customers each place an order, and list their orders immediately afterwards. The shop writes to the primary and reads from a replica.`,
      why: 'Replication is asynchronous: the primary confirms an order before the replicas have applied it. A read that reaches a replica in between returns old data. This is a stale read.',
      paused: (orders: number) =>
        `To take timing out of the experiment, replication was paused, and Ben placed an order. The primary confirmed it, and a replica listed ${counted(orders, 'order')} for him. The order was there after replication had resumed.`,
      noLag:
        'In this run, the replicas applied every order before it was read. Nothing guarantees that: a replica that lags more returns a list without the new order.',
    },
    sessions: {
      title: 'Read-your-writes consistency with sessions',
      plan: (customers: number) =>
        `Another ${customers} customers do the same. The shop now gets its pool from dure.databases, and uses the middleware sessions(dure). Each customer orders from one instance of the shop, and reads from another.`,
      reads: (onReplicas: number, reads: number) => `Replicas served ${onReplicas} of the ${reads} reads.`,
      why: "After a write, the customer gets a cookie with that write's position in the database's log. A replica serves the customer's next read only once it has reached that position. If none does so within 50 ms, the primary serves the read.",
    },
    partition: {
      title: 'A network partition: consistency or availability (CAP)',
      plan: () =>
        'The replicas are cut off from the primary, and Ann orders tea. Then the primary is stopped, so the shop reaches only replicas that lack her order. Ann lists her orders twice: with a plain replica read, and with a read in her session.',
      listed: (orders: number) => `succeeded and listed ${counted(orders, 'order')}`,
      failed: (status: number) => `failed with HTTP status ${status}`,
      result: (plain: string, session: string) => `The plain read ${plain}. The session read ${session}.`,
      why: 'No reachable server had the order, so no read could both succeed and be correct. The plain read chose availability, and gave a stale answer. The session read chose consistency: it waited for a server with the order, and then gave up.',
      healed: "The primary was restarted and the replicas caught up. Both reads now list Ann's order.",
    },
    failover: {
      title: 'Failover: a replica becomes the primary',
      plan: (customers: number) =>
        `While ${customers} more customers order, the primary is taken out of service in an orderly way, and a replica is promoted. A customer who gets an error sends the same request again.`,
      retries: (count: number) =>
        count === 0 ? 'No request failed.' : `Customers had to repeat ${counted(count, 'failed request')}.`,
      stored: (lost: number, duplicates: number) =>
        lost === 0 && duplicates === 0
          ? 'The new primary has every confirmed order exactly once.'
          : `The new primary lacks ${lost} of the confirmed orders, and has ${counted(duplicates, 'duplicate')}.`,
      why: 'The replica had received all writes before it was promoted, and the pools found the new primary by themselves.',
      whyRetries: (count: number): string =>
        count === 0
          ? 'While there is no primary, a pool lets requests wait for one, so no customer had to repeat a request.'
          : 'Each order has an id, so a repeated request could not store it twice.',
      crash: 'A crash of the primary is different: it can lose orders that no replica has received yet.',
    },
    shards: {
      title: 'Sharding: orders are divided by customer',
      plan: (customers: number) =>
        `The same shop now runs on two databases, the shards a and b, and ${customers} customers order. The customer's name is the shard key, which decides where a row is stored.`,
      count: (shard: string, customers: number) => `Shard ${shard} has ${counted(customers, 'customer')}.`,
      newest: (customers: readonly string[]) =>
        `A query of both shards found that the newest orders are from the customers ${list(customers)}.`,
      why: "A hash of the name selects the shard, so a customer's writes and reads go to the same one. The small price list is copied to every shard, so that joins with it need no other shard.",
    },
    rebalance: {
      title: 'Rebalancing: a shard is added while the shop is open',
      plan: (customers: number) =>
        `Shard c is added, and rows move to it while ${customers} new customers order. Afterwards, one query adds up the sales of all shards.`,
      moves: {
        titles: ['Shard', 'Before', 'Moved out', 'Moved in', 'New', 'After'],
        legend: 'The table counts customers. "Moved" covers those of part 5, and "New" those of this part.',
      },
      sales: {
        titles: ['Product', 'Orders', 'Revenue'],
        legend: "Each shard counted its own orders and summed their prices. Dure added the shards' totals.",
      },
      orders: (found: number, placed: number) =>
        `The shards hold ${found} orders, and customers placed ${placed} in parts 5 and 6.`,
      why: 'With consistent hashing, the new shard takes a share from each old one, and nothing moves between the old ones. A write to a moving row waits, and then goes to its new shard.',
    },
    categories: {
      title: 'The product system: products are divided by category',
      plan: (products: number) =>
        `A product catalogue gets three shards of its own: x, y and z. Its shard key is the category. The example adds ${products} products, and then reads each shard directly.`,
      whole: (categories: number) => `Each of the ${categories} categories is stored on exactly one shard.`,
      split: 'At least one category is stored on several shards.',
      placement: {
        titles: ['Shard', 'Products', 'Categories'],
        legend: 'Each row shows how many products were found on a shard, and their categories.',
      },
      why: 'Products of one category have the same shard key, and therefore the same hash. The drawback is that a very large or popular category cannot be spread over several shards.',
    },
    event: {
      title: 'A new product publishes an event',
      plan: ({ name, category }: Product) =>
        `A newsletter service subscribes to the topic "products", and "${name}" is added to the category "${category}". One transaction stores the product, and its event in an outbox table on the same shard. A relay then publishes the events of all outboxes.`,
      received: 'The newsletter service received this event:',
      delivery: {
        titles: ['Moment', 'In the outbox', 'Received'],
        legend: 'The table counts the events that wait on the shards, and those that the service has.',
      },
      beforeRelay: 'After the commit',
      afterRelay: 'After the relay',
      why: 'The shard and the topic share no transaction, so a crash between two separate writes would leave a product without its event. With a transactional outbox, the event is committed with the product, and it is deleted only after it has been published.',
    },
    search: {
      title: 'A query of one shard, and a search of all shards',
      plan: ({ category, word, limit }: { category: string; word: string; limit: number }) =>
        `One query lists the category "${category}". A second searches for the ${limit} cheapest products with "${word}" in their name. The read counter of each shard shows whether it was asked.`,
      categoryAsked: (asked: readonly string[], shards: number) =>
        `The category query asked ${asked.length} of ${shards} shards (${list(asked)}), and returned:`,
      searchAsked: (asked: readonly string[], shards: number) =>
        `The search asked ${asked.length} of ${shards} shards (${list(asked)}), and returned:`,
      products: {
        titles: ['Product', 'Category', 'Price', 'Shard'],
        legend: 'In both tables, "Shard" is the shard on which the product is stored.',
      },
      why: "The first query names the shard key, so Dure knows which shard has its rows. A product's name says nothing about its shard, so the search goes to all of them. Each returns its cheapest matches, and Dure merges them by price and applies the limit again. This is scatter-gather: it needs every shard, and is as slow as the slowest.",
    },
  },
  end: 'The code is in examples/sql. Its README.md says which file belongs to each part.',
}
