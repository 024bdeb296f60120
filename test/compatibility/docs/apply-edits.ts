import { toldOutput } from '../../support/pages/page.ts'
import type { PageModule, PageProgram, ReleasedDocs } from './released-docs.ts'

/** One change that an upgrade step asks of a frozen module or program. */
export type UpgradeEdit = {
  /** The bold text with which the step begins in the changelog. */
  readonly step: string
  /** Every occurrence is replaced. */
  readonly from: string
  readonly to: string
} & (
  | { /** The path of a page, whose types are checked. */ readonly module: string; readonly program?: never }
  | { /** The title of a program that runs. */ readonly program: string; readonly module?: never }
)

/** Describes each edit whose step is not in the changelog, or that matches nothing. */
export function invalidEdits(edits: readonly UpgradeEdit[], docs: ReleasedDocs, changelog: string): string[] {
  const section = /^### Upgrade steps\n(.*?)(?=^#{1,3} |(?!.))/ms.exec(changelog)?.[1] ?? ''
  const steps = [...section.matchAll(/^- \*\*(.+?)\*\*/gm)].map(([, step]) => step)
  return edits.flatMap((edit, at) => {
    const name = edit.module ?? edit.program
    const earlier = edits.slice(0, at)
    const module = docs.modules.find(({ path }) => path === edit.module)
    const program = docs.programs.find(({ title }) => title === edit.program)
    const target = (module && editModule(module, earlier)) ?? (program && editProgram(program, earlier))
    if (!steps.includes(edit.step)) return `${name}: the changelog has no upgrade step "${edit.step}"`
    if (target === undefined)
      return `${name}: the frozen docs have no such ${edit.module ? 'module' : 'program'}`
    return edit.from !== '' && target.code.includes(edit.from)
      ? []
      : `${name}: "${edit.from}" matches nothing`
  })
}

/** Applies the edits of this program, in their order. An edit of a comment that states the output changes what is expected. */
export function editProgram(program: PageProgram, edits: readonly UpgradeEdit[]): PageProgram {
  const code = edits
    .filter((edit) => edit.program === program.title)
    .reduce((edited, { from, to }) => edited.split(from).join(to), program.code)
  return { ...program, code, output: program.output === undefined ? undefined : toldOutput(code) }
}

/** Applies the edits of this module, in their order. Its known errors move with their code. */
export const editModule = (module: PageModule, edits: readonly UpgradeEdit[]): PageModule =>
  edits.filter((edit) => edit.module === module.path).reduce(replaceIn, module)

function replaceIn({ path, code, knownErrors }: PageModule, { from, to }: UpgradeEdit): PageModule {
  const lines = code.split('\n')
  const move = (position: string): string => {
    const [line, column] = position.split(',').map(Number) as [number, number]
    const before = [...lines.slice(0, line - 1), lines[line - 1]!.slice(0, column - 1)].join('\n')
    const moved = before.split(from).join(to).split('\n')
    return `${moved.length},${moved.at(-1)!.length + 1}`
  }
  return { path, code: code.split(from).join(to), knownErrors: knownErrors.map(move) }
}
