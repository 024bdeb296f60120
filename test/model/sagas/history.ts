import type { SagaRun } from '../../../src/blocks/saga/saga-run.ts'
import type { Reply, Work } from '../harness/handler.ts'
import type { World } from '../harness/world.ts'
import type { JobBehaviour } from '../jobs/generator.ts'
import type { Instruction, Operation, Setup } from './generator.ts'

/** A step or a job with an effect. Its name is unique in the scenario, and is also its result. */
export interface Action extends Work {
  readonly behaviour: JobBehaviour
  readonly instruction: Extract<Instruction, { kind: 'step' | 'jobs' }>
  readonly undo: Work | undefined
  /** Whether the saga function has received the step's result. */
  hasReturned?: boolean
  /** Whether a later compensation lacked that result. Absent if there was no such compensation. */
  isUndoneWithoutResult?: boolean
}

/** One call of the saga function's program: a run, or a child. Its index in `History.programs` is the saga's input. */
export interface Program {
  readonly name: string
  readonly run: Run
  readonly instructions: readonly Instruction[]
  hasCompletedStep: boolean
  firstSleepMs?: number
  /** Absent until a long sleep has ended. */
  hasWokenEarly?: boolean
}

/** One call of `start`. */
export interface Run {
  readonly name: string
  /** The name of the saga and the id. */
  readonly address: string
  readonly start: Extract<Operation, { kind: 'start' }>
  readonly handle: SagaRun<string[]>
  /** Its instructions and actions, including those of its children. */
  readonly instructions: Instruction[]
  readonly actions: Action[]
  /** The names of the messages that it has yet to be sent. */
  readonly unsent: string[]
  /** The names of all its messages, which a repetition needs again. */
  readonly messages: string[]
  /** The lines of the trace at which it was restarted, or retried from an earlier step. */
  readonly repetitions: number[]
  /** How many times the final phase has resumed it. */
  repairs: number
  reply: Reply
  isDuplicate?: boolean
  isCancelled?: boolean
}

/** What the users of the sagas did and saw. */
export interface History {
  readonly world: World
  readonly setup: Setup
  readonly runs: Run[]
  readonly programs: Program[]
  readonly actions: Action[]
  /** The effects in an external service, and at the end also those in the store. */
  readonly effects: Map<string, number>
  /** How many calls of an operator have resumed a run, which may have been a child. */
  retries: number
}

/** Whether the function of a run or of its child may throw, although no step has failed. */
export const mayThrow = ({ instructions }: Run): boolean =>
  instructions.some((each) => each.kind === 'throw' || (each.kind === 'receive' && each.options.waitMs))

/** Records a program with its actions and children, and returns the input that makes a saga run it. */
export function addProgram(
  history: History,
  run: Run,
  name: string,
  instructions: readonly Instruction[],
): number {
  const add = (instruction: Instruction, path: string): void => {
    run.instructions.push(instruction)
    if (instruction.kind === 'child') addProgram(history, run, path, instruction.program)
    if (instruction.kind === 'parallel')
      for (const [at, each] of instruction.program.entries()) add(each, `${path}.${at}`)
    if (instruction.kind === 'receive' && name === run.name)
      run.messages.push(instruction.options.sentAs ?? path.slice(name.length + 1))
    if (instruction.kind !== 'step' && instruction.kind !== 'jobs') return
    const undo = instruction.undo && { name: `undo of ${path}`, behaviour: instruction.undo, attempts: [] }
    for (const [at, behaviour] of (instruction.kind === 'step'
      ? [instruction.behaviour]
      : instruction.jobs
    ).entries()) {
      const action = { name: `${path}#${at}`, behaviour, instruction, undo, attempts: [] }
      run.actions.push(action)
      history.actions.push(action)
    }
  }
  for (const [at, instruction] of instructions.entries()) add(instruction, `${name}/${at}`)
  return history.programs.push({ name, run, instructions, hasCompletedStep: false }) - 1
}
