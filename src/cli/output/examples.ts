import type { Command } from 'commander'

/** A command to paste, and an explanation, which is empty if the command is obvious. */
export type Example = readonly [command: string, meaning: string]

/** Prints examples at the top of a command's help. */
export function withExamples(command: Command, examples: readonly Example[]): Command {
  return command.addHelpText(
    'before',
    () => `${renderExamples(examples, command.configureOutput().getOutHelpWidth?.())}\n`,
  )
}

/** Renders the explanations in a second column, or below their commands if that would exceed `columns`. */
export function renderExamples(examples: readonly Example[], columns = Number.POSITIVE_INFINITY): string {
  const explained = examples.filter(([, meaning]) => meaning !== '')
  const width = Math.max(0, ...explained.map(([text]) => text.length))
  const fits = explained.every(([, meaning]) => `  ${''.padEnd(width)}  ${meaning}`.length <= columns)
  const render = ([text, meaning]: Example): string =>
    fits ? `  ${text.padEnd(width)}  ${meaning}` : `  ${text}\n      ${meaning}`
  return examples.map((example) => render(example).trimEnd()).join('\n')
}
