import { type Model, refused } from 'dure/verify'

/** A booking, or, without a guest, a query for the room's guest. */
export interface Asked {
  readonly room: string
  readonly guest?: string
}

/** Whether the booking succeeded, or who has the room. */
export type Told = boolean | string

/** The sequential model: a hotel with one desk. The state is the room's guest, or empty while the room is free. */
export const oneDesk: Model<string, Asked, Told> = {
  initial: '',
  step(before, { guest }, told) {
    const owner = before || (guest ?? '')
    const right = guest === undefined ? owner : owner === guest
    return told === undefined || told === right ? owner : refused
  },
  keysOf: ({ room }) => [room],
  observes: ({ guest }) => guest === undefined,
  stateKey: (owner) => owner,
  describe: ({ room, guest }, told) =>
    `${guest === undefined ? 'who has' : `${guest} books`} ${room}: ${told}`,
  describeState: (owner) => owner || 'free',
}
