import type { QuietDay } from './quiet-day.ts'
import type { Rush } from './rush.ts'

export type Text = typeof en

export interface Term {
  readonly name: string
  readonly meaning: string
}

const ms = (timeMs: number): string => `${Math.round(timeMs)} ms`

export const en = {
  setting: (delayMs: number) =>
    `A hotel has three desks, one at each node of a cluster, and each node holds a replica of the bookings. The nodes are real processes. To slow down replication, nodes 2 and 3 delay every message to another node by ${delayMs} ms.`,
  writesTitle: 'Ways to write',
  writes: {
    inTurn: {
      name: 'in turn',
      meaning: 'The desk writes to the replicas one after another, and waits for all of them.',
    },
    background: {
      name: 'background',
      meaning:
        'The desk writes to its own replica, and answers. The other replicas receive the booking in the background.',
    },
    logAtOnce: {
      name: 'log, at once',
      meaning:
        'The desk publishes the request to a log, and answers "accepted". A consumer later decides who gets the room, and writes to the replicas.',
    },
    primary: {
      name: 'primary',
      meaning: 'The desk asks one primary to write the booking only if the room is still free.',
    },
    logAndWait: {
      name: 'log, wait',
      meaning: "The desk publishes the request to a log, and waits for the consumer's decision.",
    },
  },
  readsTitle: 'Ways to read',
  reads: {
    one: { name: 'one', meaning: 'The desk reads only its own replica.' },
    majority: { name: 'majority', meaning: 'The desk reads two of the three replicas.' },
    all: { name: 'all', meaning: 'The desk reads all three replicas.' },
    leader: {
      name: 'leader',
      meaning: 'The desk reads from the primary or leader, which orders the writes.',
    },
  },
  experimentsTitle: 'The two experiments behind each row of the table',
  experiments: (rooms: number): Term[] => [
    {
      name: 'quiet day',
      meaning: `One guest books each of ${rooms} rooms. As soon as the guest has an answer, the other two desks look the room up.`,
    },
    {
      name: 'rush',
      meaning: `Two guests ask for each of ${rooms} other rooms at the same moment, at desks 2 and 3.`,
    },
  ],
  writeColumn: 'Write',
  readColumn: 'Read',
  columns: [
    {
      name: 'Booking',
      meaning:
        'The median time until the guest has an answer, on the quiet day. Except with "log, at once", it includes a read that checks whether the room is free.',
    },
    { name: 'Lookup', meaning: 'The median time of a read, on the quiet day.' },
    {
      name: 'Stale reads',
      meaning: 'Lookups that found the room free although its guest already had an answer.',
    },
    { name: 'Sold twice', meaning: 'Rooms that were confirmed to more than one guest in the rush.' },
    { name: 'Refused later', meaning: 'Requests in the rush that were accepted, but did not get the room.' },
    {
      name: 'Checker',
      meaning:
        'Whether a single desk could have given all the answers of the rush (linearizability). It does not apply to "accepted", which is not a decision.',
    },
  ],
  findingsTitle: 'What this run showed',
  unexpected:
    'This is not the expected result. A busy machine can hide the effect, so run the example again.',
  findings: {
    writeLatency: (inTurn: QuietDay, background: QuietDay) => ({
      seen: `With reads from one replica, a booking took ${ms(inTurn.bookingMs)} when written in turn, and ${ms(background.bookingMs)} when replicated in the background.`,
      why: 'Writing in turn adds up the round trips to the other replicas, and background replication waits for none of them.',
    }),
    readLatency: (one: QuietDay, majority: QuietDay, all: QuietDay) => ({
      seen: `With background replication, a lookup took ${ms(one.readMs)} from one replica, ${ms(majority.readMs)} from a majority and ${ms(all.readMs)} from all.`,
      why: 'A read waits for the slowest replica that it needs.',
    }),
    staleReads: (one: QuietDay, majority: QuietDay, all: QuietDay) => ({
      seen: `Of those ${one.reads} lookups, ${one.staleReads} were stale from one replica, ${majority.staleReads} from a majority and ${all.staleReads} from all.`,
      why: 'When the guest gets the answer, perhaps only one replica has the booking. Only a read of all three is certain to include that replica (W + R > N).',
    }),
    soldTwice: ({ soldTwice, sold }: Rush) => ({
      seen: `Writing to all replicas and reading from all of them sold ${soldTwice} of ${sold} rooms twice.`,
      why: 'Both desks found the room free before either had written. Fresh reads do not make a read and the following write atomic.',
    }),
    atOnce: (atOnce: QuietDay, waiting: QuietDay) => ({
      seen: `The log answered in ${ms(atOnce.bookingMs)}, against ${ms(waiting.bookingMs)} when the desk waited for the decision. After the early answer, ${atOnce.staleReads} of ${atOnce.reads} reads of all replicas were stale.`,
      why: '"At once" waits only until a majority has stored the request in the log. W + R > N does not help here: it covers only completed writes, and the consumer had not written the booking yet.',
    }),
    accepted: ({ accepted, refusedLater, soldTwice }: Rush) => ({
      seen: `In the rush, the log accepted ${accepted} requests, refused ${refusedLater} of them later, and sold ${soldTwice} rooms twice.`,
      why: 'An accepted request is not a booking. A hotel that answers at once must send the decision afterwards, and the guest must wait for it.',
    }),
    safe: (primary: Rush, waiting: Rush) => ({
      seen: `The primary sold ${primary.soldTwice} rooms twice, and the log that waits sold ${waiting.soldTwice} twice.`,
      why: 'In both, one place orders the requests for a room, and the desk answers only after the decision.',
    }),
  },
}
