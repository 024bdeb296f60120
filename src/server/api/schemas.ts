import * as z from 'zod'
import { NAME_PATTERN, WIDE_NAME_ADVICE, WIDE_NAME_PATTERN } from '../../foundation/resource-name.ts'
import { limits } from '../../ports/key-value/limits.ts'

/** The schema for the name of a topic, keyspace or other building block. */
export const resourceName = (description: string): z.ZodString =>
  z
    .string()
    .regex(
      new RegExp(`^${NAME_PATTERN}$`),
      "use 1 to 63 characters from a-z, 0-9 and '-', starting with a letter",
    )
    .meta({ description })

/** The schema for the name of a queue or saga. */
export const wideName = (description: string): z.ZodString =>
  z
    .string()
    .regex(new RegExp(`^${WIDE_NAME_PATTERN}$`), WIDE_NAME_ADVICE)
    .meta({ description })

export const queueParams = z.strictObject({ queue: wideName('The name of the queue.') })
export const topicParams = z.strictObject({ topic: resourceName('The name of the topic.') })

/** The schema for an id or an idempotency key. */
export const identifier = (
  description: string,
  charactersMax: number = limits.idempotencyKeyCharactersMax,
): z.ZodString =>
  z
    .string()
    .min(1)
    .max(charactersMax)
    .refine((id) => !id.includes('\0') && id.isWellFormed(), 'use valid Unicode without the character U+0000')
    .meta({ description })

/** The schema for an integer query parameter, which is validated as a string but documented as a number. */
export function queryNumber(
  minimum: number,
  maximum: number,
  description: string,
  expected = `use a whole number from ${minimum} to ${maximum}`,
): z.ZodType<number, string> {
  return z
    .string()
    .regex(/^\d{1,16}$/, expected)
    .transform(Number)
    .refine((value) => value >= minimum && value <= maximum, expected)
    .meta({ type: 'integer', minimum, maximum, description })
}

export const queryChoice = z.enum(['true', 'false'], 'use true or false')

/** The schema for an optional time in a query. */
export const moment = (description: string): z.ZodOptional<z.ZodType<number, string>> =>
  queryNumber(
    0,
    Number.MAX_SAFE_INTEGER,
    description,
    'use Unix milliseconds, like now_ms in the response',
  ).optional()

export const callQuery = z.strictObject({
  timeout_ms: queryNumber(1, 60_000, 'Timeout of the request in milliseconds.').optional(),
})

/** The body of a request that takes none. */
export const noFields = z.strictObject({})

export const count = z.int().min(0)

export const idempotencyKeyHeader = (
  description: string,
  charactersMax: number = limits.idempotencyKeyCharactersMax,
): Record<string, z.ZodType> => ({
  'Idempotency-Key': z.string().min(1).max(charactersMax).meta({ description }),
})

export const retryAfterHeader = {
  'Retry-After': z.number().min(1).meta({ type: 'integer', description: 'Seconds to wait.' }),
}

export const waitQuery = z.strictObject({
  wait_ms: queryNumber(
    0,
    60_000,
    'Waits up to this long for it to end, and then responds with its state.',
  ).optional(),
})

export const pageQuery = z.strictObject({
  cursor: z
    .string()
    .min(1)
    .max(2_000)
    .optional()
    .meta({ description: 'The `next` value of the previous page.' }),
  limit: queryNumber(1, 500, 'Maximum number of items (default 50).').default(50),
})

/** The schema for the pagination cursor of a list that is sorted by name, such as the list of queues. */
export const nameCursor = wideName('The `next` value of the previous page.').optional()

export const pageOf = <Item extends z.ZodType>(item: Item) =>
  z.object({
    items: z.array(item),
    next: z.string().nullable().meta({
      description:
        'The `cursor` of the next page, or null after the last one. A page before the last may be short or empty.',
    }),
  })

export const durationMs = (description: string): z.ZodNumber => z.number().min(0).meta({ description })

/** Any JSON value. Unlike `z.unknown()`, the field is required. */
export const jsonValue = (description: string): z.ZodType =>
  z
    .unknown()
    .refine((value) => value !== undefined, 'it is missing: send any JSON value')
    .meta({ description })

export const purgeRequest = z.strictObject({
  key: z.string().min(1).meta({ description: 'The key whose data is deleted, such as a customer.' }),
})

export const changed = z.object({
  changed: z.boolean().meta({
    description: 'False if it does not exist, or is in a state to which the action does not apply.',
  }),
})
export type Changed = z.output<typeof changed>

const errorFields = {
  name: z.string(),
  message: z.string(),
  code: z.string().optional(),
  stack: z.string().optional(),
}
/**
 * The schema for an error's details. It is not recursive, because a schema that refers to itself cannot be inlined into
 * the OpenAPI document.
 */
export const errorDetails = z
  .object({
    ...errorFields,
    causes: z.array(z.object(errorFields)).meta({ description: 'Outermost first.' }),
  })
  .meta({ description: 'An error with its stack and its causes.' })
export type ErrorDetailsBody = z.output<typeof errorDetails>
