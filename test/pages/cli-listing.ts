import type { Command, Option } from 'commander'
import type { CommandContext } from '../../src/cli/command-context.ts'
import { createProgram } from '../../src/cli/program.ts'

/** Every command, with its examples and options. */
export async function listCommands(): Promise<string> {
  const plain = (_tone: unknown, text: string): string => text
  // Describing a command uses nothing else of the context.
  const context = { shell: { stdout: {} }, styles: { stderr: plain } } as unknown as CommandContext
  const program = await createProgram(context, '0.0.0', [])
  const { before, after } = helpTexts(program)
  const groups = Map.groupBy(subcommands(program), (command) => command.helpGroup().replace(/:$/, ''))
  const parts = [
    examples(before),
    '## Global options',
    optionTable(program),
    fenced(after),
    ...[...groups].flatMap(([title, commands]) => [`## ${title}`, ...commands.flatMap(describe)]),
  ]
  return `${parts.filter((part) => part !== '').join('\n\n')}\n`
}

const subcommands = (command: Command): Command[] =>
  command
    .createHelp()
    .visibleCommands(command)
    .filter((each) => each.name() !== 'help')

const pathOf = (command: Command): string[] =>
  command.parent === null ? [command.name()] : [...pathOf(command.parent), command.name()]

function describe(command: Command): string[] {
  const path = pathOf(command)
  const heading = `${path.length === 2 ? '###' : '####'} \`${path.join(' ')}\``
  const { before, after } = helpTexts(command)
  const usage = `${path.join(' ')} ${command.usage()}`.replace(
    ' [options]',
    command.options.length > 0 ? '$&' : '',
  )
  const described = command.registeredArguments.filter(({ description }) => description !== '')
  return [
    heading,
    sentence(command.description()),
    `Usage: \`${usage}\``,
    examples(before),
    table(
      'Argument',
      described.map((each) => [each.name(), command.createHelp().argumentDescription(each)]),
    ),
    optionTable(command),
    fenced(after),
    ...subcommands(command).flatMap(describe),
  ]
}

/** The text around the generated part of the help: examples before it, and notes after it. */
function helpTexts(command: Command): { readonly before: string; readonly after: string } {
  let output = ''
  command.configureOutput({ writeOut: (text) => (output += text) }).outputHelp()
  const [before = '', after = ''] = output.split(command.helpInformation())
  return { before: before.replace(/^ {2}/gm, ''), after }
}

function optionTable(command: Command): string {
  const help = command.createHelp()
  const row = (option: Option): [string, string] => [option.flags, help.optionDescription(option)]
  return table('Option', command.options.filter(({ hidden }) => !hidden).map(row))
}

function table(title: string, rows: readonly (readonly [name: string, description: string])[]): string {
  if (rows.length === 0) return ''
  const lines = rows.map(([name, text]) =>
    [`\`${name}\``, escaped(text)].map((cell) => cell.replaceAll('|', '\\|')),
  )
  return [[title, 'Description'], ['---', '---'], ...lines]
    .map((cells) => `| ${cells.join(' | ')} |`)
    .join('\n')
}

/** Help is plain text, apart from code in backticks. Flags become code too. */
const escaped = (text: string): string =>
  text
    .replace(/\s+/g, ' ')
    .replace(/`[^`]*`|(?<![\w-])--[a-z][a-z-]*|[<*]/g, (found) =>
      found.startsWith('`') ? found : found.startsWith('--') ? `\`${found}\`` : `\\${found}`,
    )

const sentence = (text: string): string =>
  escaped(text)
    .replace(/^[a-z]/, (first) => first.toUpperCase())
    .replace(/[^.]$/, '$&.')

/** The help puts an explanation beside or below its command. Above it, as a comment, it fits a narrow page. */
const examples = (text: string): string => fenced(text.replace(/^(\S.*?)\n? {2,}(\S.*)$/gm, '# $2\n$1'), 'sh')

const fenced = (text: string, language = 'text'): string =>
  text.trim() === '' ? '' : `\`\`\`${language}\n${text.replace(/^\n+|\s+$/g, '')}\n\`\`\``
