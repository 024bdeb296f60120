// Only the comparison of releases draws invalid data, because the guarantees assume that every attempt reaches its handler.
import * as z from 'zod'
import type { StandardSchema } from '../../../src/blocks/keyspace/standard-schema.ts'

export interface SetupWithSchema {
  /** The workers have a schema that rejects invalid data, and the producers have not. */
  readonly rejectsInvalid?: boolean
}

export interface OperationWithData {
  /** A faulty producer sends these jobs or events. */
  readonly isInvalid?: boolean
}

/** The data of a job or an event is its number, so the invalid numbers have to be remembered. */
export class InvalidData {
  /** What a worker adds to the options of its queue or topic. */
  readonly workerOptions: { readonly schema?: StandardSchema<number> }
  readonly #numbers = new Set<number>()

  constructor({ rejectsInvalid }: SetupWithSchema) {
    const schema = z.number().refine((number) => !this.#numbers.has(number))
    this.workerOptions = rejectsInvalid ? { schema } : {}
  }

  record({ isInvalid }: OperationWithData, number: number): void {
    if (isInvalid) this.#numbers.add(number)
  }
}
