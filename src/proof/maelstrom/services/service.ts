import type { Body } from '../protocol/message.ts'

/** A built-in service that programs can use. */
export interface Service {
  /** Handles a request, and returns the body of the response without `in_reply_to`. */
  handle(body: Body, src: string): Body
}
