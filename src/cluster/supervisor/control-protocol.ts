import * as z from 'zod'

/**
 * A request from the CLI to a supervisor. The request and its response are each one line of JSON. `restart` gracefully
 * restarts one node, and `stop` gracefully stops the whole cluster. `add` and `remove` are sent after the cluster has
 * committed the membership change.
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

/** The maximum size of a control request. Valid requests are far smaller, so larger input is not from the CLI. */
export const REQUEST_BYTES_MAX = 4_096
