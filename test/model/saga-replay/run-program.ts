import { inspect } from 'node:util'
import { type Failure, Violation } from '../../support/guarantee.ts'
import { checkProgram } from './check.ts'
import { generateProgram } from './generator.ts'
import { MODES, type Mode } from './modes.ts'
import { type Program, showProgram } from './program.ts'
import { smallerPrograms } from './shrink.ts'

interface Finding extends Failure {
  readonly program: Program
}

/** Runs the program of a seed in every mode. If it fails, returns the smallest program found that violates the same guarantee. */
export async function runProgram(seed: number, shrinkRuns: number): Promise<Failure | undefined> {
  const program = generateProgram(seed)
  for (const [name, mode] of Object.entries<Mode>(MODES)) {
    const finding = await find(program, mode)
    if (finding === undefined) continue
    const { guarantee, report, program: smallest } = await shrink(finding, mode, shrinkRuns)
    return {
      guarantee,
      report: `${report}\nDURE_SEED=${seed}, in the mode "${name}":\n${showProgram(smallest)}`,
    }
  }
  return undefined
}

async function find(program: Program, mode: Mode): Promise<Finding | undefined> {
  try {
    return void (await checkProgram(program, mode))
  } catch (error) {
    if (error instanceof Violation) return { program, guarantee: error.guarantee, report: error.message }
    return { program, guarantee: 'valid calls succeed', report: inspect(error) }
  }
}

async function shrink(finding: Finding, mode: Mode, runsMax: number): Promise<Finding> {
  let runs = 0
  for (const program of smallerPrograms(finding.program)) {
    if (++runs > runsMax) break
    const smaller = await find(program, mode)
    if (smaller?.guarantee === finding.guarantee) return shrink(smaller, mode, runsMax - runs)
  }
  return finding
}
