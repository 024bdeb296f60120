import { cases } from '../../src/ports/key-value/conformance/cases.ts'
import { readMutants } from '../mutants/mutant.ts'
import { listCommands } from './cli-listing.ts'

/** The Markdown that the site puts in place of each `<!-- listing: NAME -->`. */
export const listings: Readonly<Record<string, () => string | Promise<string>>> = {
  commands: listCommands,
  'conformance-cases': listCases,
  mutants: listMutants,
}

function listCases(): string {
  return [...Map.groupBy(cases, ({ guarantee }) => guarantee)]
    .map(([guarantee, group]) => `**${guarantee}**\n\n${group.map(({ name }) => `- ${name}`).join('\n')}`)
    .join('\n\n')
}

function listMutants(): string {
  return readMutants()
    .map(
      ({ number, name, title, bug, seenIn }) =>
        `- **${number} ${title}** (\`${number}-${name}.patch\`). ${bug} Seen in: ${seenIn}.`,
    )
    .join('\n')
}
