import * as z from 'zod'

/**
 * A request from the CLI to a supervisor: one line of JSON, answered by one line. `restart` stops a node gracefully and
 * starts it, and `stop` stops the whole cluster gracefully. `add` and `remove` follow a membership change that the
 * cluster has committed.
 */
export const controlRequest = z.discriminatedUnion('command', [
  z.object({
    command: z.enum(['kill', 'start', 'pause', 'resume', 'restart', 'add', 'remove']),
    node: z.int(),
  }),
  z.object({ command: z.literal('nodes') }),
  z.object({ command: z.literal('stop') }),
])
export type ControlRequest = z.output<typeof controlRequest>

const processStates = ['starting', 'running', 'paused', 'stopping', 'dead'] as const
export type ProcessState = (typeof processStates)[number]

const processInfo = z.object({
  node: z.int(),
  state: z.enum(processStates),
  pid: z.int().nullable(),
  /** For a dead node: how its process ended. */
  ending: z.string().nullable(),
  /** The fatal error that the node reported, if any. */
  reason: z.string().nullable().default(null),
})
export type ProcessInfo = z.output<typeof processInfo>

export const controlResponse = z.union([
  z.object({ ok: z.literal(true), nodes: z.array(processInfo) }),
  z.object({ ok: z.literal(false), code: z.enum(['invalid', 'unavailable']), message: z.string() }),
])
export type ControlResponse = z.output<typeof controlResponse>

/** The maximum size of a request. Real requests are small, so a larger one belongs to another protocol. */
export const REQUEST_BYTES_MAX = 4_096
