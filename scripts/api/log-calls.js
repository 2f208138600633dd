/** Finds the levels and fields of each log event, from the types of the calls of `Logger` in the source. */
import { globSync } from 'node:fs';
import ts from 'typescript';

const LEVELS = ['error', 'warn', 'info', 'debug'];
const OPTIONS = {
  module: ts.ModuleKind.NodeNext,
  target: ts.ScriptTarget.ESNext,
  allowImportingTsExtensions: true,
  noEmit: true,
  strict: true,
  types: ['node'],
};

const listMembers = (type) => (type.isUnion() ? type.types : [type]);
const listStrings = (type) =>
  listMembers(type).flatMap((it) => (it.isStringLiteral() ? it.value : []));

/** Returns the levels that `logger.warn` or `logger[level]` can select. */
function findLevels(callee, checker) {
  const names = ts.isElementAccessExpression(callee)
    ? listStrings(checker.getTypeAtLocation(callee.argumentExpression))
    : [callee.name?.text];
  return names.filter((name) => LEVELS.includes(name));
}

/** Returns the types of the arguments, which may be spread from a tuple. */
function findArgumentTypes(call, checker) {
  return call.arguments.flatMap((argument) =>
    ts.isSpreadElement(argument)
      ? checker.getTypeArguments(checker.getTypeAtLocation(argument.expression))
      : checker.getTypeAtLocation(argument),
  );
}

function describeCalls(call, checker) {
  const levels = findLevels(call.expression, checker);
  // A call that can have any level belongs to a logger that only passes events on.
  if ([0, LEVELS.length].includes(levels.length) || call.arguments.length === 0) return [];
  const [eventType, fieldsType] = findArgumentTypes(call, checker);
  const properties = fieldsType ? listMembers(fieldsType).flatMap((it) => it.getProperties()) : [];
  const fields = properties.map(({ name }) => name);
  return listStrings(eventType).map((event) => ({ event, levels, fields }));
}

/** Returns the levels, from the most severe, and the sorted names of the fields, by event. */
export function findLoggedEvents() {
  const paths = globSync('{lib,streams}/**/*.ts', { exclude: ['lib/dashboard/**'] });
  const program = ts.createProgram(paths, OPTIONS);
  const checker = program.getTypeChecker();
  const calls = [];
  const visit = (node) => {
    if (ts.isCallExpression(node)) calls.push(...describeCalls(node, checker));
    ts.forEachChild(node, visit);
  };
  for (const path of paths) visit(program.getSourceFile(path));
  const summarize = ([event, same]) => {
    const levels = LEVELS.filter((level) => same.some((it) => it.levels.includes(level)));
    return [event, { levels, fields: [...new Set(same.flatMap((it) => it.fields))].sort() }];
  };
  return new Map(
    Map.groupBy(calls, ({ event }) => event)
      .entries()
      .map(summarize),
  );
}
