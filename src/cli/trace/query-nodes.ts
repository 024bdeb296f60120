import { DureError } from '../../foundation/errors.ts'
import { NodeHttp } from '../cluster/node-http.ts'
import { type GlobalOptions, localCluster } from '../options.ts'

/** Asks all nodes that answer: programs send their spans to any. */
export async function askNodes<Answer>(
  options: GlobalOptions,
  command: string,
  ask: (node: NodeHttp) => Promise<Answer>,
): Promise<readonly Answer[]> {
  const { nodes } = localCluster(options, command)
  const wanted = nodes.filter(({ node }) => options.node === undefined || options.node === node)
  const answers = await Promise.allSettled(
    wanted.map(({ node, http }) => ask(new NodeHttp(node, http, options.timeoutMs))),
  )
  const found = answers.flatMap((answer) => (answer.status === 'fulfilled' ? [answer.value] : []))
  if (found.length > 0) return found
  const [failed] = answers
  if (failed?.status === 'rejected') throw failed.reason
  throw new DureError('invalid', `there is no node ${options.node}`)
}
