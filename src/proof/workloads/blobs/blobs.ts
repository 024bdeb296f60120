import { Blobs } from '../../../blocks/blob/blobs.ts'
import { hasCode } from '../../../blocks/core/classify-error.ts'
import { ok } from '../client.ts'
import { register } from '../register/register.ts'
import type { Workload } from '../workload.ts'

/** Slightly more than one chunk on a shared store. */
const LARGE_NUMBERS = 8_200
/** No write has this value, so the checker rejects a read that returns it. */
const DAMAGED = -1

/** The register workload on blobs. A blob repeats its value, and uploads race with resumptions and with the collector. */
export const blobs: Workload = {
  name: 'blobs',
  description: 'replaces and reads blobs; each is whole and linearizable',
  plan: (options) => ({
    ...register.plan(options),
    open(context) {
      const files = new Blobs(context, `${options.prefix.replaceAll('/', '-')}files`, {
        graceMs: 0,
        resumeMs: 500,
      })
      return {
        async invoke({ f, key, value }, { timeoutMs }) {
          if (f === 'read') return ok(await read(files, `${key}`, timeoutMs))
          const number = value as number
          const { buffer } = new Float64Array(number % 4 < 2 ? LARGE_NUMBERS : 1).fill(number)
          await files.put(`${key}`, new Uint8Array(buffer), { resume: number % 2 === 1, timeoutMs })
          return ok(value)
        },
      }
    },
  }),
}

async function read(files: Blobs, key: string, timeoutMs: number): Promise<number | null> {
  const blob = await files.get(key, { timeoutMs })
  if (blob === undefined) return null
  try {
    const numbers = new Float64Array((await blob.bytes({ timeoutMs })).buffer)
    return numbers[0] === numbers.at(-1) ? numbers[0]! : DAMAGED
  } catch (error) {
    if (hasCode(error, 'corrupt')) return DAMAGED
    throw error
  }
}
