import { Refusal } from '../common/refusal.ts'

export interface Mail {
  readonly to: string
  readonly subject: string
}

const BUSY_EVERY = 10

/** A mock of a mail provider, which sends nothing. Every tenth call fails, and addresses in `.invalid` bounce. */
export class MailProvider {
  #calls = 0

  async send({ to }: Mail): Promise<void> {
    if (to.endsWith('.invalid')) throw new Refusal('undeliverable', `the mailbox ${to} does not exist`)
    if (++this.#calls % BUSY_EVERY === 0) throw new Error('the mail provider is busy')
  }
}
