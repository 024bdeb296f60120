import type { Body } from '../protocol/message.ts'

/** A built-in service that programs can use. */
export interface Service {
  /** The body of the answer, without `in_reply_to`. */
  handle(body: Body, src: string): Body
}
