import { type Command, InvalidArgumentError } from 'commander'
import { encodeKey } from '../../blocks/keyspace/key-codec.ts'
import { Keyspace } from '../../blocks/keyspace/keyspace.ts'
import { QUERY_LIMIT_MAX } from '../../blocks/keyspace/page-size.ts'
import type { AnyQuery } from '../../blocks/keyspace/query/query.ts'
import { utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { stringifyAnyDepth } from '../../foundation/json/json-depth.ts'
import { formatCount } from '../../foundation/text/counted.ts'
import { withoutUndefined } from '../../foundation/without-undefined.ts'
import { conditionLimits, parseCondition } from '../../ports/key-value/search/condition.ts'
import { type CommandContext, say, withStore, writeJson } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { withExamples } from '../output/examples.ts'
import { wholeNumber } from '../parse/arguments.ts'
import { writeRows } from './key-commands.ts'

export function addQueryCommand(program: Command, context: CommandContext): void {
  withExamples(program.command('query <keyspace>'), [
    [`dure query products --where 'name contains "phone"' --sort createdAt:desc`, ''],
    [`dure query products --prefix books/ --where 'price < 20' --select name,price`, ''],
  ])
    .description('filter and sort the values of a keyspace')
    .option(
      '--where <condition>',
      'filter on fields with = != < <= > >= contains, combined with and, or, not',
      addCondition,
    )
    .option('--select <fields>', 'comma-separated fields to return', (text) =>
      text.split(',').map((name) => name.trim()),
    )
    .option('--sort <fields>', 'sort order, such as createdAt:desc or price,name (default: by key)')
    .option('--prefix <text>', 'read only keys with this prefix')
    .option('--limit <rows>', 'page size', wholeNumber(1, QUERY_LIMIT_MAX), 100)
    .option('--after <token>', 'continue after the page that printed this token')
    .option('--partial', 'skip partitions that do not respond, and list them')
    .action((name, own, command) => query(context, name, own, command.optsWithGlobals()))
}

/** The command also accepts conditions that are too long or too deep for a node, and evaluates those itself. */
const OWN_LIMITS = { ...conditionLimits, charactersMax: Number.POSITIVE_INFINITY, depthMax: 1_000 }

type OwnOptions = Omit<AnyQuery<unknown>, 'where'> & { readonly where?: readonly string[] }

/** Commander parser that collects repeated `--where` options. */
function addCondition(text: string, before: readonly string[] = []): readonly string[] {
  try {
    parseCondition(text, OWN_LIMITS)
  } catch (error) {
    throw error instanceof DureError ? new InvalidArgumentError(error.message) : error
  }
  return [...before, text]
}

/** Combines conditions with `and`. */
function allOf(texts: readonly string[]): AnyQuery<unknown>['where'] {
  const joined = texts.map((text) => `(${text})`).join(' and ')
  try {
    parseCondition(joined)
    return joined
  } catch (error) {
    if (!(error instanceof DureError)) throw error
    const conditions = texts.map((text) => parseCondition(text, OWN_LIMITS))
    return (value) => conditions.every((matches) => matches(value))
  }
}

async function query(
  context: CommandContext,
  name: string,
  own: OwnOptions,
  options: GlobalOptions,
): Promise<void> {
  const { timeoutMs, consistency } = options
  const { stderr } = context.styles
  let unreadable = 0
  const reading = {
    timeoutMs,
    consistency,
    signal: context.shell.interrupted,
    onUnreadable: () => void unreadable++,
  }
  const { entries, next, missing } = await withStore(context, options, 'query', (store) => {
    // By default, a keyspace refuses a store that has no strong reads.
    const keyspace = new Keyspace(
      store,
      name,
      store.guarantees.read === 'strong' ? {} : { consistency: 'eventual' },
    )
    return keyspace.query(withoutUndefined({ ...own, where: own.where && allOf(own.where), ...reading }))
  })
  if (options.json) return writeJson(context, { entries, next: next ?? null, missing, unreadable })
  const rows = entries.map(({ key, value, version }) => ({
    key: encodeKey(name, key),
    value: utf8(stringifyAnyDepth(value)),
    version,
  }))
  await writeRows(context, rows, options)
  if (entries.length === 0) say(context, `nothing was found in keyspace ${name}`)
  if (unreadable > 0) say(context, `values that are not JSON were skipped: ${formatCount(unreadable)}`)
  if (missing.length > 0)
    say(context, `${stderr('warn', 'partial')}  partitions that did not answer: ${missing.join(', ')}`)
  if (next !== undefined) say(context, stderr('quiet', `there are more: --after ${next}`))
}
