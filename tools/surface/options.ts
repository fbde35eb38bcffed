/**
 * Finds the options: the properties of the objects that users write and pass to Holdfast.
 *
 * The search starts at the exported values and tracks which side supplies each type. Holdfast supplies
 * a handler's context, so its members are not options, but the search continues into its methods.
 * An option is named after its declaration, so it counts once even if several functions accept it.
 */
import { isOurs, isPublic, ts } from '../compiler.ts'

type Supplier = 'holdfast' | 'user'

const OPTIONS = /options/i

/** Types that occur in parameters, but that users never write. */
const NOT_OPTIONS = /Context$|^(?:EdgeOperation|StepTypes|With)$/

/**
 * Types that the search reaches, but whose members configure nothing. They are data that users pass on, the interfaces
 * of other libraries, or internal.
 */
const DATA_TYPES = new Set([
  'Abort',
  'ApplicationLogger',
  'Binding',
  'BrokerGuarantees',
  'Clock',
  'Command',
  'Compensation',
  'DEFAULT_TYPES',
  'Database',
  'Event',
  'ExternalLeases',
  'ExternalResponse',
  'HlcTimestamp',
  'IncomingRequest',
  'JobReference',
  'LeaderLease',
  'NamedOperation',
  'Network',
  'PgPoolClientLike',
  'PgPoolLike',
  'PgQuery',
  'PoolSettings',
  'Principal',
  'Query',
  'Random',
  'ServiceContext',
  'ShareClaim',
  'StatementOptions',
  'System',
  'Timers',
  'TransactionOptions',
  'Violation',
  'WorkflowReference',
  'World',
  'WriteScopePart',
])

/** Returns names such as `JobOptions.retry.maxAttempts` and `system.options.services`. */
export function findOptions(
  checker: ts.TypeChecker,
  values: readonly ts.Symbol[],
): readonly string[] {
  const roots = values.map((symbol) => checker.getTypeOfSymbol(symbol))
  // Users only pass on what an exported function returns, such as a `Service`.
  const results = new Set(
    roots
      .flatMap((type) => type.getCallSignatures())
      .flatMap((signature) => checker.getAwaitedType(signature.getReturnType()) ?? [])
      .flatMap((type) => (type.isIntersection() ? type.types : [type]))
      .flatMap((type) => type.getSymbol() ?? []),
  )
  const visited = { holdfast: new Set<object>(), user: new Set<object>() }
  const options: string[] = []

  function isSuppliedByHoldfast(type: ts.Type): boolean {
    const symbol = type.getSymbol()
    return (
      symbol !== undefined &&
      (results.has(symbol) || type.isClass() || NOT_OPTIONS.test((type.aliasSymbol ?? symbol).name))
    )
  }

  function visit(type: ts.Type, supplier: Supplier): void {
    if (visited[supplier].has(type)) return
    visited[supplier].add(type)
    if (supplier === 'user' && isSuppliedByHoldfast(type)) return visit(type, 'holdfast')

    for (const part of partsOf(checker, type)) visit(part, supplier)
    // A handler's context is often only a type argument of the handler's type.
    for (const argument of type.aliasTypeArguments ?? []) visit(argument, 'holdfast')
    if (!isObject(type)) return
    for (const node of type.getProperties().flatMap((each) => each.declarations ?? [])) {
      if (!isOurs(node) || !isPublic(node)) continue
      const path = pathOf(node)
      if (supplier === 'user' && !DATA_TYPES.has(path[0] ?? '')) options.push(path.join('.'))
      // Declared types are finite, while a generic type can have endless instantiations.
      visit(checker.getTypeAtLocation(node), supplier)
    }
    visitSignatures(type, supplier)
  }

  function visitSignatures(type: ts.Type, supplier: Supplier): void {
    for (const { declaration } of [...type.getCallSignatures(), ...type.getConstructSignatures()]) {
      if (!declaration || ts.isJSDocSignature(declaration) || !isOurs(declaration)) continue
      for (const parameter of declaration.parameters)
        visit(
          checker.getTypeAtLocation(parameter),
          roots.includes(type) || (supplier === 'holdfast' && takesOptions(parameter))
            ? 'user'
            : 'holdfast',
        )
      const result = declaration.type
      if (result)
        visit(
          checker.getTypeFromTypeNode(result),
          OPTIONS.test(result.getText()) ? supplier : 'holdfast',
        )
    }
  }

  for (const type of roots) visit(type, 'holdfast')
  return options
}

/** Tells a method's options from its other parameters, such as a transaction or a request. */
function takesOptions({ name, type, questionToken }: ts.ParameterDeclaration): boolean {
  const isInline = type !== undefined && ts.isTypeLiteralNode(type)
  return (
    isInline || questionToken !== undefined || OPTIONS.test(`${name.getText()} ${type?.getText()}`)
  )
}

/** Returns the types that a type is made of, other than its properties and signatures. */
function partsOf(checker: ts.TypeChecker, type: ts.Type): readonly ts.Type[] {
  if (type.isUnionOrIntersection()) return type.types
  if (isConditional(type)) {
    const { trueType, falseType } = type.root.node
    return [trueType, falseType].map((node) => checker.getTypeFromTypeNode(node))
  }
  if (!isObject(type)) return [checker.getBaseConstraintOfType(type) ?? type]
  if (isReference(type)) return checker.getTypeArguments(type)
  const mapped = type.getSymbol()?.declarations?.find(ts.isMappedTypeNode)?.type
  return [
    ...checker.getIndexInfosOfType(type).map((index) => index.type),
    ...(mapped ? [checker.getTypeFromTypeNode(mapped)] : []),
  ]
}

/** Returns the names of a declaration and of those around it, starting with the outermost. */
function pathOf(node: ts.Node): readonly string[] {
  // A module block is the body of a `declare module`, whose name is a path.
  if (ts.isSourceFile(node) || ts.isModuleBlock(node)) return []
  const name = hasName(node) && !ts.isObjectBindingPattern(node.name) ? [node.name.getText()] : []
  return [...pathOf(node.parent), ...name]
}

function hasName(node: ts.Node): node is ts.Node & { readonly name: ts.Node } {
  return 'name' in node && node.name !== undefined
}

function isObject(type: ts.Type): type is ts.ObjectType {
  return (type.flags & ts.TypeFlags.Object) !== 0
}

function isReference(type: ts.ObjectType): type is ts.TypeReference {
  return (type.objectFlags & ts.ObjectFlags.Reference) !== 0
}

function isConditional(type: ts.Type): type is ts.ConditionalType {
  return (type.flags & ts.TypeFlags.Conditional) !== 0
}
