import type { Dure } from 'dure'
import type { TestCluster } from 'dure/testing'
import { AcceptingHotel } from './accepting-hotel.ts'
import { Hotel } from './hotel.ts'
import { InTurnHotel, NODES } from './in-turn-hotel.ts'
import { LogHotel } from './log-hotel.ts'

/** How many of the three replicas each way to read asks. */
const readQuorums = { one: 1, majority: 2, all: 3 }
export type Read = keyof typeof readQuorums

/** A way to write and a way to read. The last two ways to write decide in one place, and read from there. */
export type Choice =
  | { readonly write: 'inTurn' | 'background' | 'logAtOnce'; readonly read: Read }
  | { readonly write: 'primary' | 'logAndWait'; readonly read: 'leader' }

export const choices: readonly Choice[] = [
  ...(['inTurn', 'background', 'logAtOnce'] as const).flatMap((write) =>
    (['one', 'majority', 'all'] as const).map((read) => ({ write, read })),
  ),
  { write: 'primary', read: 'leader' },
  { write: 'logAndWait', read: 'leader' },
]

export interface Reception {
  /** Returns whether the guest has the room, or `accepted` if that is decided later. */
  book(room: string, guest: string): Promise<boolean | 'accepted'>
  guestIn(room: string): Promise<string | undefined>
}

/** The connection of the desk at one node. */
export interface Site {
  readonly node: number
  /** Reaches only this node, so calls to another replica, a leader or a primary cross the same delayed links. */
  readonly local: Dure
}

export const openSites = (cluster: TestCluster): Promise<Site[]> =>
  Promise.all(NODES.map(async (node) => ({ node, local: await cluster.open({ node }) })))

/** Opens one desk at each site. The first also runs the consumer, if there is a log. */
export async function openDesks(sites: readonly Site[], choice: Choice): Promise<Reception[]> {
  const desks: Reception[] = []
  for (const site of sites) desks.push(await openAt(site, choice, site === sites[0]))
  return desks
}

async function openAt({ node, local }: Site, choice: Choice, consumes: boolean): Promise<Reception> {
  switch (choice.write) {
    case 'inTurn':
      return InTurnHotel.open(local, { node, read: readQuorums[choice.read] })
    case 'background':
      // With a write quorum of 1, the node answers when it has the booking, and the others receive it later.
      return Hotel.open(local, { write: 1, read: readQuorums[choice.read] })
    case 'logAtOnce': {
      const desk = await AcceptingHotel.open(local, { read: readQuorums[choice.read] })
      if (consumes) await desk.startConsumer()
      return desk
    }
    case 'primary':
      return Hotel.open(local, 'primary')
    case 'logAndWait':
      return consumes ? LogHotel.open(local) : new LogHotel(local)
  }
}
