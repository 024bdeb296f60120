/** Runs a command line and returns its output. */
export type Run = (args: readonly string[]) => Promise<{ readonly stdout: string }>

/**
 * Lists every command with its arguments, options and option values, parsed from its help.
 *
 * ```ts
 * await readCommandLine(runInProcess) // ['dure put <key> <value>', 'dure put --ttl-ms <ms>', …]
 * ```
 */
export async function readCommandLine(run: Run, command: readonly string[] = []): Promise<string[]> {
  const { stdout } = await run([...command, '--help'])
  const name = ['dure', ...command].join(' ')
  const [usage = '', ...sections] = stdout.slice(stdout.indexOf('Usage: ')).split('\n\n')
  const found = [usage.replace('Usage: ', '').replace(' [options]', '').replace(' [command]', '')]
  for (const section of sections) {
    const [title, ...lines] = unwrapped(section).split('\n')
    // Global options are listed only with the program itself.
    if (title === 'Global Options:') continue
    for (const line of lines) {
      const [, short, option, value = ''] = /^ {2}(?:(-\w), )?(--[\w-]+)( [<[]\S+)?/.exec(line) ?? []
      if (short !== undefined) found.push(`${name} ${short}${value}`)
      if (option !== undefined) found.push(`${name} ${option}${value}`)
      const choices = /\(choices: ((?:"[^"]+"(?:, )?)+)/.exec(line)?.[1] ?? ''
      for (const [, choice] of choices.matchAll(/"([^"]+)"/g))
        found.push([name, option, choice].filter(Boolean).join(' '))
      const [, subcommand] = /^ {2}([a-z][\w-]*) /.exec(line) ?? []
      const isCommand = usage.endsWith('[command]') && subcommand !== undefined && subcommand !== 'help'
      // `dure node --help` ends the process; `readNodeOptions` lists its options.
      if (isCommand && command.length === 0 && subcommand === 'node') found.push('dure node')
      else if (isCommand) found.push(...(await readCommandLine(run, [...command, subcommand])))
    }
    // A comma-separated list of names, used when there are too many to give each its own line.
    if (title === 'Workloads:' && /^ +[\w-]+(, [\w-]+)+,?$/.test(lines[0] ?? '')) {
      const names = lines
        .filter((line) => !line.includes('dure '))
        .join(' ')
        .match(/[\w-]+/g)
      found.push(...(names ?? []).map((each) => `${name} --workload ${each}`))
    }
  }
  return found
}

/** Options of the program that runs a node, from its help. */
export const readNodeOptions = (usage: string): string[] =>
  [...usage.matchAll(/^ {2}(--[\w-]+)/gm)].map(([, option]) => `node ${option}`)

/** Long descriptions continue on the next line, with more indentation. */
const unwrapped = (section: string): string => section.replace(/\n {6,}/g, ' ')

/**
 * Whether all arguments that `before` accepted are accepted by `now`, as with `get <key>` and `get <key> [version]`.
 */
export function takesTheSame(before: string, now: string): boolean {
  const count = (usage: string) => ({
    required: usage.match(/<[^>]+>/g)?.length ?? 0,
    most: usage.includes('...') ? Number.POSITIVE_INFINITY : (usage.match(/[<[]/g)?.length ?? 0),
  })
  return count(now).required <= count(before).required && count(now).most >= count(before).most
}
