import { errorText } from '../../blocks/core/error-text.ts'
import { etcdLogin } from '../../engines/etcd/etcd-login.ts'
import { readMemberSpace } from '../../engines/etcd/space/read-member-space.ts'
import { DureError } from '../../foundation/errors.ts'
import { formatBytes } from '../../terminal/format.ts'
import { printable } from '../../terminal/style.ts'
import { type Cell, renderTable } from '../../terminal/table.ts'
import { type CommandContext, say, writeData, writeJson } from '../command-context.ts'
import { exitCodes } from '../exit-code.ts'
import type { GlobalOptions } from '../options.ts'

/** A member of etcd, as `--json` prints it. */
interface Member {
  readonly endpoint: string
  readonly state: 'up' | 'full' | 'down'
  readonly size_bytes: number | null
  readonly quota_bytes: number | null
  readonly warning: string | null
}

const columns = [
  { title: 'ENDPOINT', align: 'left' },
  { title: 'STATE', align: 'left' },
  { title: 'SIZE', align: 'right' },
  { title: 'QUOTA', align: 'right' },
] as const

/** `dure status --etcd`: shows whether each endpoint responds, and how much of its storage quota it has used. */
export async function etcdStatus(context: CommandContext, options: GlobalOptions): Promise<void> {
  const login = etcdLogin(context.shell.env, options.etcd!)
  const members = await Promise.all(options.etcd!.map((each) => observe(each, login, options.timeoutMs)))
  const states = members.map(({ state }) => state)
  context.exitCode =
    states.includes('up') && !states.includes('full') ? exitCodes.fine : exitCodes.unavailable
  if (options.json) return writeJson(context, { members })
  await writeData(context, renderTable(columns, members.map(rowOf), context.styles.stdout))
  for (const { endpoint, warning } of members)
    if (warning !== null) say(context, context.styles.stderr('warn', printable(`${endpoint}: ${warning}`)))
}

async function observe(
  endpoint: string,
  login: ReturnType<typeof etcdLogin>,
  timeoutMs: number,
): Promise<Member> {
  try {
    const { space, warning = null } = await readMemberSpace({ endpoints: [endpoint], ...login }, timeoutMs)
    const { isFull, sizeBytes = null, quotaBytes = null } = space
    return {
      endpoint,
      state: isFull ? 'full' : 'up',
      size_bytes: sizeBytes,
      quota_bytes: quotaBytes,
      warning,
    }
  } catch (error) {
    // A wrong address or password says nothing about the member.
    if (!(error instanceof DureError) || error.code === 'invalid') throw error
    return { endpoint, state: 'down', size_bytes: null, quota_bytes: null, warning: errorText(error) }
  }
}

const rowOf = ({ endpoint, state, size_bytes, quota_bytes }: Member): Cell[] => [
  { text: printable(endpoint) },
  { text: state, tone: state === 'up' ? 'plain' : 'warn' },
  ...[size_bytes, quota_bytes].map((bytes) => ({ text: bytes === null ? '–' : formatBytes(bytes) })),
]
