/**
 * Prints the types that a user of an entry point can infer but not name, one per line. With
 * `declaration: true`, TypeScript rejects an exported value of such a type with TS2742 or TS4023.
 *
 * A type is fine if a loaded entry point exports it, or if it is a type alias that its module does
 * not export or that is `Inlined`, because TypeScript then writes out its definition.
 *
 *     node scripts/api/find-unnameable-types.js
 */
import { relative } from 'node:path';
import ts from 'typescript';
import { ENTRY_POINTS } from './entry-points.js';

const CHECKED = ENTRY_POINTS.filter(({ exposesInternals }) => !exposesInternals);
const NAMED_TYPE = ts.SymbolFlags.TypeAlias | ts.SymbolFlags.Interface | ts.SymbolFlags.Class;

const resolveAlias = (checker, symbol) =>
  symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol;

/** Returns the symbols that a module exports, or none if `file` is undefined. */
function listExports(checker, file) {
  if (file === undefined) return [];
  const exported = checker.getExportsOfModule(checker.getSymbolAtLocation(file));
  return exported.map((symbol) => resolveAlias(checker, symbol));
}

/**
 * Returns true for the parts of a declaration that no inferred type contains. Users call the
 * constructors of errors and of `Client`, but the other classes are exported only as types.
 */
function isNeverInferred(node) {
  const { parent } = node;
  if (ts.isConditionalTypeNode(parent)) return node === parent.extendsType;
  if (ts.getJSDocTags(node).some((tag) => tag.tagName.text === 'internal')) return true;
  if (ts.isHeritageClause(node)) return node.token === ts.SyntaxKind.ImplementsKeyword;
  if (!ts.isClassDeclaration(parent) || /(Error|Client)$/.test(parent.name.text)) return false;
  const isStatic = ts.getCombinedModifierFlags(node) & ts.ModifierFlags.Static;
  return ts.isConstructorDeclaration(node) || isStatic !== 0;
}

/** Returns true for the `T` of `keyof T` and `T[K]`, which expose the members of T but not its name. */
function isOnlyInspected({ parent: reference }) {
  const { parent } = reference;
  return parent.operator === ts.SyntaxKind.KeyOfKeyword || parent.objectType === reference;
}

/** Maps each type that `roots` name, directly or not, to a declaration that names it. */
function findReachable(checker, roots) {
  const reached = new Set(roots);
  const referrers = new Map();
  const visit = (node, referrer) => {
    if (isNeverInferred(node)) return;
    const found = ts.isIdentifier(node) ? checker.getSymbolAtLocation(node) : undefined;
    const symbol = found && resolveAlias(checker, found);
    if (symbol?.flags & NAMED_TYPE && symbol !== referrer) {
      const isOwn = !symbol.declarations[0].getSourceFile().fileName.includes('/node_modules/');
      if (isOwn) reached.add(symbol);
      if (isOwn && !isOnlyInspected(node)) referrers.set(symbol, referrer);
    }
    ts.forEachChild(node, (child) => visit(child, referrer));
  };
  // The iteration also covers the symbols that `visit` adds.
  for (const symbol of reached) {
    for (const declaration of symbol.declarations) visit(declaration, symbol);
  }
  return referrers;
}

function findUnnameable(name, path) {
  // Each entry point gets its own program, because a user may import only that one.
  const program = ts.createProgram([path], { module: ts.ModuleKind.NodeNext, types: [] });
  const checker = program.getTypeChecker();
  const exportsOf = (file) => listExports(checker, program.getSourceFile(file));
  const nameable = new Set(CHECKED.flatMap((entry) => exportsOf(entry.path)));
  return [...findReachable(checker, exportsOf(path))].flatMap(([symbol, referrer]) => {
    if (nameable.has(symbol)) return [];
    const [declaration] = symbol.declarations;
    const { fileName } = declaration.getSourceFile();
    if (symbol.flags & ts.SymbolFlags.TypeAlias) {
      // An inferred type never shows the alias of a primitive, of a named type or of `Inlined`.
      // A generic alias gets its name back when it is instantiated.
      const type = checker.getDeclaredTypeOfSymbol(symbol);
      const isGeneric = declaration.typeParameters !== undefined && !type.isTypeParameter();
      const keepsName = isGeneric || type.aliasSymbol === symbol;
      if (!keepsName || !exportsOf(fileName).includes(symbol)) return [];
    }
    return `${name}: ${referrer.name} refers to ${symbol.name} in ${relative('.', fileName)}, which is not exported`;
  });
}

for (const { name, path } of CHECKED) {
  for (const problem of findUnnameable(name, path)) console.log(problem);
}
