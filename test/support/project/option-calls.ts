import { join } from 'node:path'
import {
  type Checker,
  type Symbol as Named,
  SignatureKind,
  SymbolFlags,
  type Type,
  TypeFlags,
} from 'typescript/sync'
import { readExports } from './public-calls.ts'

/** A parameter of a public function, constructor or method that takes an object of options. */
export interface OptionsParameter {
  /** Such as `open`, `hono.idempotent` or `Queue.add`. An inherited method is listed under the type that declares it. */
  readonly call: string
  readonly position: number
  /** The declared types of each option, as `typeof` names them. */
  readonly options: Record<string, string[]>
}

const OPTIONS_NAME = /^(options|call|provided|given|settings|when|test)$/

/** Finds every options parameter in the declarations of the package's entry points. */
export function readOptionsParameters(root: string): OptionsParameter[] {
  const found = new Map<string, OptionsParameter>()
  const seen = new Set<number>()
  const isOurs = ({ declarations }: Named) =>
    declarations.some(({ path }) => path.startsWith(join(root, 'src')))

  function readSignatures(checker: Checker, call: string, type: Type, kind = SignatureKind.Call): void {
    for (const signature of checker.getSignaturesOfType(checker.getNonNullableType(type), kind)) {
      for (const [position, parameter] of signature.getParameters().entries()) {
        const declared = checker.getTypeOfSymbol(parameter)
        const isOptions =
          OPTIONS_NAME.test(parameter.name) ||
          /^(\w*Options|KeyspacePart|RaftConfig|ServiceRequest)\b/.test(checker.typeToString(declared))
        if (!isOptions) continue
        const properties = alternativesOf(checker, declared).flatMap((each) =>
          checker.getPropertiesOfType(each),
        )
        if (!properties.some(isOurs)) continue
        const { options } = found.getOrInsert(`${call} ${position}`, { call, position, options: {} })
        for (const property of properties) {
          const types = alternativesOf(checker, checker.getTypeOfSymbol(property)).map((each) =>
            nameOf(checker, each),
          )
          options[property.name] = [...new Set([...(options[property.name] ?? []), ...types])]
        }
      }
    }
  }

  readExports(root, ({ entry, name, symbol, checker }) => {
    if (seen.has(symbol.id)) return []
    seen.add(symbol.id)
    if (symbol.flags & SymbolFlags.Value) {
      readSignatures(
        checker,
        entry === 'dure' ? name : `${entry.split('/').at(-1)}.${name}`,
        checker.getTypeOfSymbol(symbol),
      )
      readSignatures(checker, `new ${name}`, checker.getTypeOfSymbol(symbol), SignatureKind.Construct)
    }
    if (!(symbol.flags & SymbolFlags.Type)) return []
    const type = checker.getDeclaredTypeOfSymbol(symbol)
    for (const member of checker.getPropertiesOfType(type)) {
      if (!isOurs(member) || !/^[a-z]/i.test(member.name) || seen.has(member.id)) continue
      seen.add(member.id)
      readSignatures(
        checker,
        `${member.getParent()?.name.replace(/^__type$/, name) ?? name}.${member.name}`,
        checker.getTypeOfSymbol(member),
      )
    }
    return []
  })
  return [...found.values()]
}

function alternativesOf(checker: Checker, declared: Type): readonly Type[] {
  const type = checker.getBaseConstraintOfType(declared) ?? declared
  const alternatives = type.isUnionType() ? type.getTypes() : [type]
  return alternatives.filter(({ flags }) => !(flags & (TypeFlags.Undefined | TypeFlags.Null)))
}

function nameOf(checker: Checker, type: Type): string {
  const primitives = {
    boolean: checker.getBooleanType(),
    number: checker.getNumberType(),
    string: checker.getStringType(),
  }
  for (const [name, primitive] of Object.entries(primitives))
    if (checker.isTypeAssignableTo(type, primitive)) return name
  if (!(type.isObjectType() || type.isIntersectionType())) return 'unknown'
  return checker.getSignaturesOfType(type, SignatureKind.Call).length > 0 ? 'function' : 'object'
}
