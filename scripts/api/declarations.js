/** Loads the declarations in dist, and adapts them in memory so that TypeDoc shows what users need. */
import ts from 'typescript';

const OPTIONS = { module: ts.ModuleKind.NodeNext, strict: true, types: ['node'] };

const hasTag = (node, name) => ts.getJSDocTags(node).some((tag) => tag.tagName.text === name);
const isDocumented = (node) => node.jsDoc?.length > 0;
const unwrap = (type) => (ts.isParenthesizedTypeNode(type) ? unwrap(type.type) : type);
const replace = (node, text) => ({ start: node.getFullStart(), end: node.end, text });

/** Returns an edit that appends tags to the doc comment of a declaration. */
function addTags(node, tags) {
  const comment = node.jsDoc?.at(-1);
  // A comment that is followed by an empty line describes the file.
  const isOwn =
    comment && node.getSourceFile().text.slice(comment.end, node.getStart()).length <= 1;
  const at = isOwn ? comment.end - '*/'.length : node.getStart();
  return { start: at, end: at, text: isOwn ? `\n * ${tags}\n ` : `/** ${tags} */\n` };
}

/** TypeDoc would omit the comments of these alternatives, so they are shown as optional fields. */
const isDocumentedUnion = (type) =>
  ts.isUnionTypeNode(type) &&
  type.types.every((part) => ts.isTypeLiteralNode(part) && part.members.every(isDocumented));

/** Returns whether `type` is the name of a union that the same file declares. */
const namesUnion = (type, { statements }) =>
  statements.some(
    (node) =>
      ts.isTypeAliasDeclaration(node) &&
      node.name.text === type.typeName?.text &&
      ts.isUnionTypeNode(node.type),
  );

function editAlias(alias) {
  const parts = ts.isIntersectionTypeNode(alias.type) ? alias.type.types.map(unwrap) : [];
  const unions = parts.filter(isDocumentedUnion);
  const isObject = (type) =>
    ts.isTypeLiteralNode(type) ||
    (ts.isTypeReferenceNode(type) && !namesUnion(type, alias.parent)) ||
    unions.includes(type);
  const hasFields = parts.length > 0 ? parts.every(isObject) : ts.isTypeLiteralNode(alias.type);
  if (!hasFields) return [addTags(alias, '@group Types')];
  const merge = ({ types }) => `Partial<${types.map((part) => part.getText()).join(' & ')}>`;
  // `@interface` lists all fields of an intersection in one table.
  return [
    addTags(alias, '@group Types\n * @interface'),
    ...unions.map((union) => replace(union, merge(union))),
  ];
}

function editClass(node) {
  // The methods of this adapter belong to Bull Board's interface, and only Bull Board calls them.
  const hidesMethods = node.name.text === 'RaftmqAdapter';
  const hidden = node.members.filter(
    (member) =>
      hasTag(member, 'internal') ||
      (ts.isConstructorDeclaration(member) ? !isDocumented(member) : hidesMethods),
  );
  const isConstructed = node.members.some(
    (member) => ts.isConstructorDeclaration(member) && !hidden.includes(member),
  );
  const hidesConstructor = ts.isClassDeclaration(node) && !isConstructed;
  const tags = `@group Classes and interfaces${hidesConstructor ? '\n * @hideconstructor' : ''}`;
  return [addTags(node, tags), ...hidden.map((member) => replace(member, ''))];
}

function editStatement(node) {
  if (ts.isTypeAliasDeclaration(node)) return editAlias(node);
  return ts.isClassDeclaration(node) || ts.isInterfaceDeclaration(node) ? editClass(node) : [];
}

/** Removes `Inlined`, so that the reference shows these types once and links to them by name. */
function editInlined(node) {
  if (!ts.isTypeAliasDeclaration(node) || node.type.typeName?.text !== 'Inlined') return [];
  return [replace(node.type, ` ${node.type.typeArguments[0].getText()}`)];
}

function applyEdits(text, findEdits) {
  const { statements } = ts.createSourceFile('edited.d.ts', text, ts.ScriptTarget.Latest, true);
  return statements
    .flatMap(findEdits)
    .sort((a, b) => b.start - a.start)
    .reduce(
      (result, edit) => result.slice(0, edit.start) + edit.text + result.slice(edit.end),
      text,
    );
}

/** Creates a program of the given declaration files. */
export function loadDeclarations(paths) {
  const host = ts.createCompilerHost(OPTIONS);
  host.readFile = (path) => {
    const text = ts.sys.readFile(path);
    if (text === undefined || !path.endsWith('.d.ts') || path.includes('node_modules')) return text;
    // TypeDoc omits a type in braces.
    const withErrors = text.replace(/@throws \{(\w+)\}/g, '@throws `$1`:');
    return applyEdits(applyEdits(withErrors, editInlined), editStatement);
  };
  return ts.createProgram(paths, OPTIONS, host);
}
