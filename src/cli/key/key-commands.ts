import { buffer } from 'node:stream/consumers'
import type { Command } from 'commander'
import { decodeKey, encodeBound, encodeKey } from '../../blocks/keyspace/key-codec.ts'
import { prefixEnd, utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { checkDepthIfJson } from '../../foundation/json/json-depth.ts'
import { getEach } from '../../ports/key-value/get-each.ts'
import type { StoredRow } from '../../ports/key-value/key-value-store.ts'
import { displayWidth, printable } from '../../terminal/style.ts'
import { jsonLine, type ShownValue, showValue } from '../../terminal/value.ts'
import { type CommandContext, say, withStore, writeData, writeJson } from '../command-context.ts'
import { exitCodes } from '../exit-code.ts'
import { allowDuplicatesOption, checkIndexes } from '../index/index-checks.ts'
import type { GlobalOptions } from '../options.ts'
import { withExamples } from '../output/examples.ts'
import { otherThanJson } from '../output/other-than-json.ts'
import { wholeNumber } from '../parse/arguments.ts'
import { timeToLive } from '../parse/time-to-live.ts'

const REPLACES = 'in a keyspace with siblings, replace the values that dure get printed with this context'

interface WriteFlags extends GlobalOptions {
  readonly replaces?: string
}

const replacing = ({ replaces }: WriteFlags) => replaces !== undefined && { replaces: { context: replaces } }

export function addKeyCommands(program: Command, context: CommandContext): void {
  withExamples(program.command('put <key> <value>'), [
    [`dure put city:seoul '{"population":9602000}'`, ''],
    ['dure put greeting hello --node 1', 'send it only to node 1'],
    ['dure put photo - < photo.jpg', 'read the value from stdin'],
    ['dure put session:7 alice --ttl 30m', 'expires after 30 minutes'],
  ])
    .description('set a key; the value "-" is read from stdin')
    .option('--ttl <duration>', 'time to live, such as 500ms, 30s, 5m, 12h or 30d', timeToLive)
    .option(
      '--acknowledge <nodes>',
      'in a primary-replica keyspace, the number of nodes that must acknowledge the write',
      wholeNumber(1, 7),
    )
    .option('--replaces <context>', REPLACES)
    .addOption(allowDuplicatesOption())
    .action((key, value, _own, command) => put(context, key, value, command.optsWithGlobals()))

  withExamples(program.command('get <key> [more...]'), [
    ['dure get city:seoul', ''],
    ['dure get city:seoul city:busan', 'one line per key'],
    ['dure get city:seoul --json', 'include the version'],
    ['dure get city:seoul --node 1 --consistency eventual', 'read from node 1; may be stale'],
  ])
    .description('print the value of a key; exit code 1 if missing')
    .action((key, more, _own, command) =>
      more.length === 0
        ? get(context, key, command.optsWithGlobals())
        : getMany(context, [key, ...more], command.optsWithGlobals()),
    )

  withExamples(program.command('delete <key>'), [['dure delete city:seoul', '']])
    .description('delete a key')
    .option('--replaces <context>', REPLACES)
    .action((key, _own, command) => remove(context, key, command.optsWithGlobals()))

  withExamples(program.command('list [prefix]'), [
    ['dure list "KR/" --limit 20', ''],
    ['dure list "KR/" --json', 'one JSON object per line'],
  ])
    .description('list keys and values in key order')
    .option('--limit <rows>', 'maximum number of rows', wholeNumber(1, 100_000_000), 100)
    .action((prefix, own, command) => list(context, prefix ?? '', own.limit, command.optsWithGlobals()))
}

async function put(
  context: CommandContext,
  key: string,
  text: string,
  options: WriteFlags & {
    readonly ttl?: number
    readonly acknowledge?: number
    readonly allowDuplicates?: boolean
  },
): Promise<void> {
  const { keyspace, timeoutMs, acknowledge, allowDuplicates, ttl: ttlMs } = options
  const stored = encodeKey(keyspace, key)
  const value = text === '-' ? new Uint8Array(await buffer(context.shell.stdin)) : utf8(text)
  checkDepthIfJson(value)
  const signal = context.shell.interrupted
  const { version } = await withStore(context, options, 'put', async (store) => {
    await checkIndexes(store, keyspace, { timeoutMs, signal, allowDuplicates })
    return store.put(stored, value, {
      timeoutMs,
      signal,
      ...(ttlMs !== undefined && { ttlMs }),
      ...(acknowledge !== undefined && { acknowledge }),
      ...replacing(options),
    })
  })
  if (options.json) return writeJson(context, { key, version })
  say(context, `${context.styles.stderr('good', 'done')}  ${printable(key)} is at version ${version}`)
  const shown = showValue(value)
  if (shown.encoding !== 'json') say(context, otherThanJson(context, key, shown))
}

async function get(context: CommandContext, key: string, options: GlobalOptions): Promise<void> {
  const { keyspace, timeoutMs, consistency } = options
  const stored = encodeKey(keyspace, key)
  const signal = context.shell.interrupted
  const found = await withStore(context, options, 'get', (store) =>
    store.get(stored, { timeoutMs, consistency, signal }),
  )
  if (!found.exists) return reportMissing(context, key, options)
  const { value, version, siblings = [value] } = found
  if (options.json) {
    const fields = { key, exists: true, version, context: found.context }
    return writeData(context, siblings.map((sibling) => jsonLine(fields, sibling)).join(''))
  }
  for (const sibling of found.siblings ?? []) {
    say(context, `${context.styles.stderr('warn', 'sibling')}  ${printableShown(showValue(sibling))}`)
  }
  if (found.context !== undefined)
    say(context, `${context.styles.stderr('quiet', 'context')}  ${found.context}`)
  if (siblings.length > 1) {
    throw new DureError(
      'unsupported',
      `asked for the value of ${JSON.stringify(key)}, but it has ${siblings.length} siblings: get them all with --json, or merge them and put the result with --replaces CONTEXT`,
    )
  }
  // A pipe or a file gets the stored bytes unchanged.
  if (!context.shell.stdout.isTTY) return writeData(context, value)
  return writeData(context, `${printableShown(showValue(value))}\n`)
}

async function getMany(
  context: CommandContext,
  keys: readonly string[],
  options: GlobalOptions,
): Promise<void> {
  const { keyspace, timeoutMs, consistency } = options
  const stored = keys.map((key) => encodeKey(keyspace, key))
  const signal = context.shell.interrupted
  const entries = await withStore(context, options, 'get', (store) =>
    getEach(store, stored, { timeoutMs, consistency, signal }),
  )
  const rows: StoredRow[] = []
  for (const [i, entry] of entries.entries()) {
    if (!entry.exists) {
      await reportMissing(context, keys[i]!, options)
      continue
    }
    const { version, siblings = [entry.value] } = entry
    for (const value of siblings) {
      if (options.json)
        await writeData(
          context,
          jsonLine({ key: keys[i], exists: true, version, context: entry.context }, value),
        )
      else rows.push({ key: stored[i]!, value, version })
    }
  }
  if (rows.length > 0) await writeRows(context, rows, options)
}

async function reportMissing(context: CommandContext, key: string, options: GlobalOptions): Promise<void> {
  context.exitCode = exitCodes.no
  if (options.json) return writeJson(context, { key, exists: false })
  say(context, `there is no key ${JSON.stringify(key)} in keyspace ${options.keyspace}`)
}

async function remove(context: CommandContext, key: string, options: WriteFlags): Promise<void> {
  const { keyspace, timeoutMs } = options
  const stored = encodeKey(keyspace, key)
  const signal = context.shell.interrupted
  const { existed } = await withStore(context, options, 'delete', (store) =>
    store.delete(stored, { timeoutMs, signal, ...replacing(options) }),
  )
  if (options.json) return writeJson(context, { key, existed })
  const { stderr } = context.styles
  const state = existed ? `${printable(key)} is gone` : `there was no key ${JSON.stringify(key)}`
  say(context, `${stderr('good', 'done')}  ${state}`)
}

/** Number of rows whose columns are aligned together. */
const PAGE_ROWS = 200

async function list(
  context: CommandContext,
  prefix: string,
  limit: number,
  options: GlobalOptions,
): Promise<void> {
  const { keyspace, timeoutMs, consistency } = options
  const from = encodeBound(keyspace, prefix)
  const range = { from, to: prefixEnd(from) }
  let count = 0
  /** A notice for the user about the first listed value that is not JSON, if there is one. */
  let remark: string | undefined
  await withStore(context, options, 'list', async (store) => {
    let page: StoredRow[] = []
    const writePage = async (): Promise<void> => {
      const found = await writeRows(context, page, options)
      remark ??= found
      page = []
    }
    const signal = context.shell.interrupted
    // Read one extra row to find out whether there are more.
    for await (const row of store.range(range, { limit: limit + 1, timeoutMs, consistency, signal })) {
      if (++count > limit) break
      for (const value of row.siblings ?? [row.value]) page.push({ ...row, value })
      if (page.length >= PAGE_ROWS) await writePage()
    }
    await writePage()
  })
  if (options.json) return
  if (count === 0) {
    const found = prefix === '' ? 'has no keys' : `has no key that begins with ${JSON.stringify(prefix)}`
    say(context, `keyspace ${keyspace} ${found}; --keyspace selects another one`)
  }
  if (remark !== undefined) say(context, remark)
  if (count > limit) say(context, context.styles.stderr('quiet', `there are more: --limit ${limit * 10}`))
}

/** Prints key-value rows. Returns a notice for the user if one of the values is not JSON. */
export async function writeRows(
  context: CommandContext,
  rows: readonly StoredRow[],
  options: GlobalOptions,
): Promise<string | undefined> {
  const { shell } = context
  const keys = rows.map(({ key }) => decodeKey(key).key)
  if (options.json) {
    const lines = rows.map(({ value, version }, i) => jsonLine({ key: keys[i], version }, value))
    await writeData(context, lines.join(''))
    return undefined
  }
  const shown = rows.map(({ value }) => showValue(value))
  const values = shown.map(printableShown)
  await writeData(context, shell.stdout.isTTY ? aligned(context, keys, values) : tabbed(keys, values))
  const other = shown.findIndex(({ encoding }) => encoding !== 'json')
  return other === -1 ? undefined : otherThanJson(context, keys[other]!, shown[other]!)
}

const tabbed = (keys: readonly string[], values: readonly string[]): string =>
  keys.map((key, i) => `${printable(key)}\t${values[i]}\n`).join('')

function aligned(
  { shell, styles }: CommandContext,
  keys: readonly string[],
  values: readonly string[],
): string {
  const names = keys.map(printable)
  const width = Math.max(0, ...names.map(displayWidth))
  const room = Math.max(16, (shell.stdout.columns || 80) - width - 2)
  const lines = names.map(
    (name, i) =>
      `${name}${' '.repeat(width - displayWidth(name))}  ${styles.stdout('quiet', shorten(values[i]!, room))}\n`,
  )
  return lines.join('')
}

export const printableShown = ({ encoding, text }: ShownValue): string =>
  encoding === 'base64' ? `<${Buffer.byteLength(text, 'base64')} bytes>` : printable(text)

function shorten(text: string, columns: number): string {
  if (displayWidth(text) <= columns) return text
  let kept = text.slice(0, columns)
  while (displayWidth(kept) > columns - 1) kept = kept.slice(0, -1)
  return `${kept}…`
}
