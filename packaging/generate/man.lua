-- A pandoc filter that gives a page of docs/ the form of a manual page.

local stringify = pandoc.utils.stringify
-- What man leaves of 80 columns, and tbl's space between two cells.
local WIDTH, GAP = 71, 3

-- pandoc's own code uses fonts that a terminal lacks, and hyphens that a shell would not accept when pasted.
local ESCAPES = { ["\\"] = "\\e", ["-"] = "\\-", ["'"] = "\\(aq", ["`"] = "\\(ga", ["~"] = "\\(ti", ["^"] = "\\(ha" }

-- "sync.md" -> "pgbaton-sync(7)"
local pages = {}
for line in io.lines(pandoc.path.directory(PANDOC_SCRIPT_FILE) .. "/pages") do
  local source, name, section = line:match("^(%S+%.md)%s+(%S+)%.(%d)")
  if source then pages[source] = name .. "(" .. section .. ")" end
end
local see_also = pandoc.List()

local function link(element)
  local file, text = element.target:match("^[^#]*"), stringify(element)
  local page = pages[file]
  if page and not see_also:includes(page) then see_also:insert(page) end
  -- Any other file is named by its path in the sources.
  local target = page or file:gsub("^internals/", "docs/internals/"):gsub("^%.%./", "")
  if file == "" or text == target or text .. ".md" == target then return element.content end
  if text == file then return pandoc.Str(target) end
  return element.content .. { pandoc.Space(), pandoc.Str("[" .. target .. "]") }
end

-- A terminal shows no picture, and the text is complete without it.
local function without_pictures(element)
  local rest = element:walk({ Image = function() return {} end })
  if #rest.content == 0 then return {} end
  return rest
end

-- The title gives way to the NAME line.
local function header(element)
  if element.level == 1 then return pandoc.Header(1, "DESCRIPTION") end
  local text = stringify(element)
  return pandoc.Header(element.level - 1, element.level == 2 and text:upper() or text)
end

local function fits(simple)
  local width = -GAP
  for column, heading in ipairs(simple.headers) do
    local widest = utf8.len(stringify(heading))
    for _, row in ipairs(simple.rows) do widest = math.max(widest, utf8.len(stringify(row[column]))) end
    width = width + GAP + widest
  end
  return width <= WIDTH
end

-- pandoc would make each cell a text block, which tbl wraps although there is room. Without nokeep, groff 1.22
-- warns of a row at the end of a page.
local function plain_table(simple)
  local function line(row)
    local cells = pandoc.List(row):map(function(cell) return "\\&" .. stringify(cell):gsub(".", ESCAPES) end)
    return table.concat(cells, "\t")
  end
  local columns = #simple.headers
  local lines = pandoc.List({ ".PP", ".TS", "nokeep;", ("lb "):rep(columns), ("l "):rep(columns) .. "." })
  lines:extend({ line(simple.headers), "_" })
  lines:extend(pandoc.List(simple.rows):map(line))
  return pandoc.RawBlock("man", table.concat(lines, "\n") .. "\n.TE")
end

-- A table that is too wide for a terminal becomes a list, with the first column as its tags.
local function table_or_list(element)
  local simple, inlines = pandoc.utils.to_simple_table(element), pandoc.utils.blocks_to_inlines
  if fits(simple) then return plain_table(simple) end
  local items = pandoc.List()
  for _, row in ipairs(simple.rows) do
    local text = pandoc.List()
    for column = 2, #row do
      if stringify(row[column]) ~= "" then
        if #text > 0 then text:insert(pandoc.RawInline("man", "\n.br\n")) end
        if #row > 2 then text:extend({ pandoc.Emph(stringify(simple.headers[column]) .. ":"), pandoc.Space() }) end
        text:extend(inlines(row[column]))
      end
    end
    items:insert({ inlines(row[1]), { { pandoc.Plain(text) } } })
  end
  if #simple.headers > 2 then return pandoc.DefinitionList(items) end
  local heading = pandoc.Emph(stringify(simple.headers[1]) .. " / " .. stringify(simple.headers[2]))
  return { pandoc.Para({ heading }), pandoc.DefinitionList(items) }
end

local function code(element)
  return pandoc.Strong(pandoc.RawInline("man", (element.text:gsub(".", ESCAPES))))
end

local function code_block(element)
  local lines = ("\n" .. element.text):gsub(".", ESCAPES):gsub("\n%.", "\n\\&.")
  return pandoc.RawBlock("man", ".PP\n.RS 2\n.EX" .. lines .. "\n.EE\n.RE")
end

-- A line does not break within the name of a page.
local function word(element)
  if element.text:find("^%[?pgbaton%-") then return pandoc.RawInline("man", (element.text:gsub(".", ESCAPES))) end
end

local function with_see_also(document)
  if #see_also == 0 then return nil end
  see_also:sort()
  document.blocks:extend({ pandoc.Header(1, "SEE ALSO"), pandoc.Para(table.concat(see_also, ", ")) })
  return document
end

-- Tables are measured after links have their final text, and before code becomes roff.
return {
  { Link = link, Para = without_pictures, Header = header },
  { Table = table_or_list, Pandoc = with_see_also },
  { Code = code, CodeBlock = code_block, Str = word },
}
