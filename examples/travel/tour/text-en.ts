const duration = (ms: number): string => (ms < 1000 ? `${Math.ceil(ms)} ms` : `${(ms / 1000).toFixed(1)} s`)
const plural = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? '' : 's'}`

export const en = {
  duration,
  introduction:
    'A trip needs a room, a seat and a payment: all three, or none. A hotel, an airline, a bank and a travel agency each run in their own process, and this tour crashes them while trips are being booked. Lines that begin with "log:" are warnings and errors that those processes log.',
  closing: 'The code is in examples/travel, and its README explains it.',
  booked: (guest: string, count: number): string =>
    `${guest} now has a booking at ${count} of the 3 services.`,
  unexpected: 'This is not the expected result, so this run does not show the lesson.',
  success: {
    title: 'A saga books a trip',
    plan: 'Alice books a trip. The agency runs a saga, which calls the hotel, the airline and the bank in turn. The dure command then lists its steps, and how long each took.',
    why: 'Each step was a local transaction at one service, and the saga stored its result before it began the next one.',
  },
  retries: {
    title: 'A transient failure is retried',
    plan: 'The bank is killed, and Bob books a trip. The bank is restarted after his payment has failed.',
    seen: (failures: number): string =>
      `The payment failed ${plural(failures, 'time')}, and succeeded when the bank was back.`,
    why: 'A service that cannot be reached has not refused anything, so the saga kept his room and his seat, and retried only the payment.',
  },
  compensation: {
    title: 'A refusal is compensated',
    plan: 'Carol books a trip with a card that has no money. She gets a room and a seat before the bank is asked.',
    why: 'The room and the seat were already committed, so they could not be rolled back. The saga compensated instead: it cancelled each step, in reverse order.',
  },
  resumption: {
    title: 'Another process resumes a saga',
    plan: (signal: string): string =>
      `Dave books a trip while the airline is down. When he has a room but no seat, the agency is stopped with ${signal}. The airline and a new agency then start. A killed process keeps its sagas until the liveness timeout has passed, which is 10 seconds by default. The timeout counts from the last heartbeat before the kill, so the wait can be shorter.`,
    seen: (ms: number): string =>
      `The new agency completed the trip ${duration(ms)} after the old one had stopped.`,
    why: 'The progress of a saga is in the store, so the new agency continued with the seat, and did not book the room again.',
  },
  choreography: {
    title: 'The same trip with events (choreography)',
    plan: 'The agency is shut down. Each service now reacts to the event of the previous one, and publishes its own. The bank is stopped too, and Erin requests a trip.',
    legend:
      'Each row is an event. ✓ marks the service that has handled it, and … the service for which it still waits. The bank is now restarted.',
    why: 'No request failed, because no service calls the bank. The event stayed in its topic until the bank was back to handle it.',
  },
  errorProcessor: {
    title: 'An error processor repairs an event',
    plan: (first: string, second: string): string =>
      `The hotel accepts only dates of the form YYYY-MM-DD, but Grace requests a trip for "${first}", and Heidi for "${second}". No retry can fix that, so the hotel sets such events aside as dead letters.`,
    processing:
      'The error processor now reads the dead letters. If it can correct a date without guessing, it replays the corrected event to the hotel. Each row below is one dead letter.',
    columns: ['Guest', 'Date in the event', 'What the error processor did'],
    replayed: (date: string): string => `replayed it with ${date}`,
    kept: 'left it for a person',
    whyRepaired: 'The corrected event continued through all services, and she did not have to ask again.',
    whyKept: (count: number): string =>
      `Her event is not lost: the hotel still has ${plural(count, 'dead letter')}, which an operator can replay or discard.`,
  },
  compensationByEvents: {
    title: 'Compensation with events',
    plan: 'Frank requests a trip with a card that has no money. There is no agency that could cancel his bookings.',
    why: 'The bank published not-paid, so the airline freed the seat. The airline published seat-freed, so the hotel freed the room.',
  },
  trace: {
    title: 'One trace follows a trip',
    plan: "Every process has sent its spans, the records of its operations, to one collector. This is the trace of Frank's trip.",
    legend:
      'Each row is a span, indented below the span that caused it. SERVICE is its process, and AFTER is the time from the request to its start.',
    seen: (spans: number, processes: number): string =>
      `The trace has ${spans} spans from ${processes} processes.`,
    why: 'They form one trace because each event carries the trace context of its publisher.',
  },
  comparison: {
    title: 'Two-phase commit, TCC and a saga under the same crash',
    plan: 'Ivan books the last room and the last seat. A new agency books his trip by three methods side by side, and each method has its own copy of the room, the seat and his money.',
    methods: { 'two-phase': '2PC', tcc: 'TCC', saga: 'Saga' },
    how: {
      'two-phase': 'Two-phase commit (2PC): three PostgreSQL databases prepare, and then all commit.',
      tcc: 'Try-confirm-cancel (TCC): three services reserve, and then all confirm.',
      saga: 'Saga: three services sell, one after another.',
    },
    crash:
      'The bank answers slowly. While all three bookings wait for its answer, the agency is killed. The bank then says yes, but no agency is there to hear it. This is what the crash leaves behind:',
    items: { hotel: 'Room (hotel)', airline: 'Seat (airline)', bank: 'Money (bank)' },
    statuses: { free: 'free', locked: 'locked', reserved: 'reserved', sold: 'booked' },
    outageLegend:
      '"Locked" means that an unfinished transaction holds the row. "Reserved" is committed, but marked as provisional. "Booked" is committed like any other sale.',
    recovery: (timeoutMs: number): string =>
      `Now Judy asks the hotel for the same room, and then another agency starts. It takes over after the liveness timeout, which counts from the old agency's last heartbeat, and cancels a TCC reservation that is undecided after ${timeoutMs / 1000} seconds.`,
    why: {
      'two-phase':
        "2PC isolates, but blocks. Judy never saw Ivan's unfinished booking, but had to wait for its lock: a database that has voted yes may not decide alone. The new agency found no stored decision and rolled back, and only then did Judy get the room.",
      tcc: 'TCC does not block, but shows its reservations. Judy was refused while the agency was still down. No decision had been stored, so the reservation was cancelled at its timeout, and the room that she had wanted stayed empty.',
      saga: "A saga neither blocks nor isolates. Judy was refused while the agency was still down, because Ivan's unfinished trip looked like a final sale. The new agency repeated the unanswered, idempotent request to the bank, and completed the trip.",
    },
    rows: {
      held: 'During the outage, the room was',
      seen: 'Judy saw it as',
      waited: 'Judy waited for her answer',
      answer: "Judy's request was",
      endedAfter: "Ivan's booking ended after",
      sold: "Ivan's items in the end",
      owner: 'The room went to',
    },
    accepted: 'accepted',
    refused: 'refused',
    share: (count: number, total: number): string => `${count} of ${total}`,
    owners: { ivan: 'Ivan', judy: 'Judy', nobody: 'nobody' },
    summaryLegend:
      "Judy's wait counts from her request, and the end of Ivan's booking from the crash. His items are the room, the seat and the payment: a method is atomic if he ends with all of them or none.",
  },
}

export type Text = typeof en
