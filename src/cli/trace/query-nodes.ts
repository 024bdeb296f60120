import { DureError } from '../../foundation/errors.ts'
import type { CommandContext } from '../command-context.ts'
import { NodeHttp, nodeFetchOf } from '../node-http.ts'
import { type GlobalOptions, localCluster } from '../options.ts'

/** Queries every node, because applications may send spans to any of them. Returns the successful responses. */
export async function queryNodes<Result>(
  context: CommandContext,
  options: GlobalOptions,
  command: string,
  ask: (node: NodeHttp) => Promise<Result>,
): Promise<readonly Result[]> {
  const { nodes } = localCluster(options, command)
  const fetch = nodeFetchOf(context, options)
  const wanted = nodes.filter(({ node }) => options.node === undefined || options.node === node)
  const responses = await Promise.allSettled(
    wanted.map(({ node, http }) => ask(new NodeHttp(node, http, options.timeoutMs, fetch))),
  )
  const found = responses.flatMap((response) => (response.status === 'fulfilled' ? [response.value] : []))
  if (found.length > 0) return found
  const [failed] = responses
  if (failed?.status === 'rejected') throw failed.reason
  throw new DureError('invalid', `there is no node ${options.node}`)
}
