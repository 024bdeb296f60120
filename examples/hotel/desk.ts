import type { Dure } from 'dure'
import { Hotel, type Replication } from './hotel.ts'
import { LogHotel } from './log-hotel.ts'

export type Desk = Hotel | LogHotel

/** How a booking is written: through a message log, or directly to a keyspace with this replication. */
export type Way = 'log' | Replication

const quorums = [1, 2, 3]
export const ways: readonly Way[] = [
  'primary',
  'log',
  ...quorums.flatMap((write) => quorums.map((read) => ({ write, read }))),
]

export const openDesk = (dure: Dure, way: Way): Promise<Desk> =>
  way === 'log' ? LogHotel.open(dure) : Hotel.open(dure, way)
