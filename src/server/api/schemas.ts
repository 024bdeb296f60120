import * as z from 'zod'
import { NAME_PATTERN } from '../../foundation/resource-name.ts'

/** The name of a queue, topic or other block. */
export const resourceName = (description: string): z.ZodString =>
  z
    .string()
    .regex(
      new RegExp(`^${NAME_PATTERN}$`),
      "use 1 to 63 characters from a-z, 0-9 and '-', starting with a letter",
    )
    .meta({ description })

export const queueParams = z.strictObject({ queue: resourceName('The name of the queue.') })
